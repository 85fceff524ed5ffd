package selftest

import (
	"archive/tar"
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"etcpve/agents/storage"
)

const (
	// templateFile has only dataFile and an empty init, so the scratch container never starts.
	templateFile = "template.tar"
	dataFile     = "data"
)

func (t *test) writeTemplate(data []byte) error {
	var archive bytes.Buffer
	w := tar.NewWriter(&archive)
	headerErr := errors.Join(w.WriteHeader(&tar.Header{Name: "./sbin/", Mode: 0o755}), w.WriteHeader(&tar.Header{Name: "./sbin/init", Mode: 0o755}),
		w.WriteHeader(&tar.Header{Name: "./" + dataFile, Mode: 0o644, Size: int64(len(data))}))
	_, err := w.Write(data)
	return errors.Join(headerErr, err, w.Close(), os.WriteFile(filepath.Join(t.dir, templateFile), archive.Bytes(), 0o600))
}

// A container is a scratch container.
type container struct {
	*test
	id     string
	exists bool
}

// create makes the container from a template or a backup.
func (c *container) create(ctx context.Context, archive string, s *storage.Config, options ...string) error {
	err := c.do(ctx, append([]string{"pct", "create", c.id, archive, "--rootfs", s.ID + ":0.25", "--ostype", "unmanaged", "--hostname", "selftest",
		"--description", "A scratch container of pvenode selftest. Destroy it if no self-test runs."}, options...)...)
	c.exists = err == nil
	return err
}

func (c *container) remove(ctx context.Context) error {
	if !c.exists {
		return nil
	}
	if err := c.do(ctx, "pct", "destroy", c.id, "--destroy-unreferenced-disks", "1"); err != nil {
		return err
	}
	c.exists = false
	return c.emptyTrash(ctx, c.id)
}

// withData mounts the container's volume while an action uses the file in it.
func (c *container) withData(ctx context.Context, action func(path string) error) error {
	out, err := c.tool(ctx, "pct", "mount", c.id)
	if err != nil {
		return err
	}
	err = fmt.Errorf("pct mount has named no directory: %s", out)
	if parts := strings.Split(string(out), "'"); len(parts) == 3 {
		err = action(filepath.Join(parts[1], dataFile))
	}
	return errors.Join(err, c.do(context.WithoutCancel(ctx), "pct", "unmount", c.id))
}

// thenCompare returns a step after which the container's file must have a content.
func (c *container) thenCompare(ctx context.Context, name string, want []byte, action func() error) step {
	return step{name, func() error {
		if err := action(); err != nil {
			return err
		}
		return c.withData(ctx, func(path string) error {
			got, err := os.ReadFile(path)
			if err == nil && !bytes.Equal(got, want) {
				return errors.New("the volume does not have the data that was written")
			}
			return err
		})
	}}
}

func (t *test) containerStorage(ctx context.Context, s *storage.Config) (string, error) {
	c := &container{test: t, id: t.scratchID()}
	text, err := c.tryStorage(ctx, s)
	if failure := c.remove(context.WithoutCancel(ctx)); failure != nil {
		err = errors.Join(err, fmt.Errorf("remove the scratch container %s yourself: %w", c.id, failure))
	}
	return "write, " + text + "; the data was compared", err
}

func (c *container) tryStorage(ctx context.Context, s *storage.Config) (string, error) {
	fresh, e1 := os.ReadFile(filepath.Join(c.dir, freshImage))
	changed, e2 := os.ReadFile(filepath.Join(c.dir, bootedImage))
	if err := errors.Join(e1, e2, c.writeTemplate(fresh)); err != nil {
		return "", err
	}
	if _, err := runSteps(c.thenCompare(ctx, "write", fresh, func() error { return c.create(ctx, filepath.Join(c.dir, templateFile), s) })); err != nil {
		return "", err
	}
	var feature struct{ HasFeature int }
	if err := c.get(ctx, "/nodes/"+c.Catalog.Node+"/lxc/"+c.id+"/feature", &feature, "--feature", "snapshot"); err != nil {
		return "", err
	}
	pct := func(verb string) func() error { return func() error { return c.do(ctx, "pct", verb, c.id, "fresh") } }
	steps := []step{
		{"change", func() error {
			return c.withData(ctx, func(path string) error { return os.WriteFile(path, changed, 0o644) })
		}},
		{"back up", func() error { return c.backUp(ctx, c.id, "--dumpdir", c.dir) }},
	}
	if feature.HasFeature == 1 {
		steps = append(append([]step{{"snapshot", pct("snapshot")}}, steps...), c.thenCompare(ctx, "roll back", fresh, pct("rollback")))
	}
	return runSteps(append(steps, c.thenCompare(ctx, "restore", changed, func() error {
		archives, _ := filepath.Glob(filepath.Join(c.dir, "vzdump-lxc-"+c.id+"-*.tar")) // the pattern is valid
		if err := c.remove(ctx); err != nil || len(archives) != 1 {
			return cmp.Or(err, fmt.Errorf("there are %d backups of the scratch container instead of one", len(archives)))
		}
		return c.create(ctx, archives[0], s, "--restore", "1")
	}))...)
}
