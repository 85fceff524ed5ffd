package appliances

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"

	"etcpve/agents/kit/method"
	"etcpve/agents/kit/task"
	"etcpve/agents/lxc/template"
	"etcpve/agents/storage"
	"etcpve/cfs/format/lazyregexp"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/format/tasks"
)

// pull is the type of the task that fetches an image from a registry.
const pull = "ocipull"

// images are the methods about images that registries have.
func (s Store) images(c storage.Catalog, logs string) []method.Method {
	return []method.Method{
		{At: "GET /nodes/{node}/query-oci-repo-tags", Text: "List the tags of an OCI image in its registry.", OnNode: true, Needs: method.On("/nodes/{node}", "Sys.AccessNetwork"),
			Keys: schema.Keys{"reference": schema.Matching(tasks.ImageName).Must().Help("The image, as HOST/NAME. A NAME without a host refers to docker.io.")},
			Do: func(ctx context.Context, call *method.Call) (any, error) {
				r, err := template.Find(s.Tree, call.Values["reference"])
				if err != nil {
					return nil, err
				}
				return r.Tags(ctx)
			}},
		{At: "POST /nodes/{node}/storage/{storage}/oci-registry-pull", Text: "Pull an OCI image from a registry and store it as a container template.", OnNode: true,
			Needs: []method.Need{{Path: "/storage/{storage}", Privileges: []string{"Datastore.AllocateTemplate"}}, {Path: "/nodes/{node}", Privileges: []string{"Sys.AccessNetwork"}}},
			Keys:  tasks.Parameters(pull),
			Do: func(ctx context.Context, call *method.Call) (any, error) {
				r := task.Request{Type: pull, ID: call.Values["storage"], User: call.Caller.String(), Params: map[string]string{"reference": call.Values["reference"], "filename": call.Values["filename"]}}
				return task.Asking{Tree: c.Tree, Node: c.Node, LogDir: logs, Line: call.Line}.Answer(ctx, r)
			}},
	}
}

var strange = lazyregexp.New(`[^a-zA-Z0-9_.-]+`)

// pull fetches an image into a storage, and says what it does.
func (s Store) pull(ctx context.Context, c storage.Catalog, id, reference, name string, say func(format string, args ...any)) error {
	if name == "" {
		name = strings.ReplaceAll(reference[strings.LastIndexByte(reference, '/')+1:], ":", "_")
	}
	dir, err := templates(ctx, c, id)
	if err != nil {
		return err
	}
	file := filepath.Join(dir, strange.ReplaceAllString(strings.TrimSuffix(name, ".tar"), "_")+".tar")
	if _, err := os.Stat(file); err == nil {
		return &method.Refusal{Status: http.StatusInternalServerError, Text: fmt.Sprintf("refusing to override existing file '%s'", filepath.Base(file))}
	}
	from, err := template.Find(s.Tree, reference)
	if err != nil {
		return err
	}
	say("fetching %s as %s", from, file)
	part := filepath.Join(dir, ".download-"+filepath.Base(file))
	to, err := os.OpenFile(part, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o644)
	if err != nil {
		return err
	}
	if err = errors.Join(from.Pull(ctx, to), to.Close()); err == nil {
		err = os.Rename(part, file)
	}
	if err != nil {
		return errors.Join(err, os.RemoveAll(part))
	}
	return nil
}

// templates is the directory of a storage that has its templates.
func templates(ctx context.Context, c storage.Catalog, id string) (string, error) {
	kept, _, err := c.Activate(ctx, id)
	if err == nil {
		err = kept.Keeps(storage.Vztmpl)
	}
	if err != nil {
		return "", err
	}
	dir, err := kept.Subdir(storage.Vztmpl)
	if err != nil {
		return "", err
	}
	return dir, os.MkdirAll(dir, 0o755)
}
