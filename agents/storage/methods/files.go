package methods

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"mime"
	"net/http"
	"path"
	"time"

	"etcpve/agents/kit/method"
	"etcpve/agents/storage"
	"etcpve/agents/storage/filerestore"
	"etcpve/cfs/format/schema"
)

// files are the methods about single files of backups.
func (d domain) files() []method.Method {
	const at = "GET /nodes/{node}/storage/{storage}/file-restore"
	named := schema.Keys{
		"filepath": schema.Text().Must().Help("The base64-encoded path inside the backup, or / for its root directory."),
		"volume":   schema.Text().Must().Help("Volume ID or name of the backup."),
	}
	return []method.Method{
		{At: at + "/list", Text: "List the files in a directory of a backup.", OnNode: true, Do: d.filesOf, Columns: "text type size mtime", Keys: named},
		{At: at + "/download", Text: "Download a single file from a backup, or a directory as a zip archive.", OnNode: true, Upgrade: d.sendFile,
			Keys: named.With(schema.Keys{"tar": schema.Bool().Else(0).Help("Download a directory as tar.zst instead of zip.")})},
	}
}

// backed returns the archive that a call names, and the path in it.
func (d domain) backed(c *method.Call) (a filerestore.Backup, file string, err error) {
	if file = c.Values["filepath"]; file != "/" {
		text, err := base64.StdEncoding.DecodeString(file)
		if err != nil {
			return a, "", method.BadParameter(map[string]string{"filepath": "expected / or a base64-encoded path"})
		}
		file = string(text)
	}
	id, err := name(c)
	if err != nil {
		return a, "", err
	}
	at, err := d.Locate(id)
	if err == nil {
		err = at.Usable(c)
	}
	if err != nil {
		return a, "", err
	}
	if at.Volume.Content != storage.Backup {
		return a, "", method.BadParameter(map[string]string{"volume": fmt.Sprintf("'%s' is not a backup", id)})
	}
	open := d.index.Volume
	if c.Shell() {
		open = d.index.VolumeForCommand
	}
	a, err = open(d.Catalog, id)
	return a, file, err
}

// listTime is how long an answer may take before clients give up.
const listTime = 25 * time.Second

// stillReading is the answer after listTime.
const stillReading = "the backup is still being read: try again shortly"

// filesOf lists a directory.
func (d domain) filesOf(ctx context.Context, c *method.Call) (any, error) {
	a, dir, err := d.backed(c)
	if err != nil {
		return nil, err
	}
	if !c.Shell() {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, listTime)
		defer cancel()
	}
	entries, err := a.List(ctx, dir)
	if errors.Is(err, context.DeadlineExceeded) {
		err = &method.Refusal{Status: http.StatusServiceUnavailable, Text: stillReading}
	}
	if err != nil {
		return nil, err
	}
	all := []method.Record{}
	for _, e := range entries {
		r := method.Record{"filepath": base64.StdEncoding.EncodeToString([]byte(e.Path)), "text": path.Base(e.Path), "type": string(e.Kind), "leaf": method.Flag(e.Kind != 'd')}
		if e.HasTime() {
			r["mtime"] = e.Modified
		}
		if e.Kind == 'f' {
			r["size"] = e.Size
		}
		all = append(all, r)
	}
	return all, nil
}

// sendFile answers with a file. When it cannot be completed any more, the connection
// breaks, so that nobody takes a part for the whole.
func (d domain) sendFile(w http.ResponseWriter, r *http.Request, c *method.Call) error {
	a, file, err := d.backed(c)
	if err != nil {
		return err
	}
	begun := false
	err = filerestore.Extract(r.Context(), a, file, c.Bool("tar"), func(name string) io.Writer {
		begun = true
		w.Header().Set("Content-Type", "application/octet-stream")
		w.Header().Set("Content-Disposition", mime.FormatMediaType("attachment", map[string]string{"filename": name}))
		w.Header().Set("Cache-Control", "no-store")
		return w
	})
	if err != nil && begun {
		panic(http.ErrAbortHandler)
	}
	return err
}
