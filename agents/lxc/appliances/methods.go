package appliances

import (
	"context"

	"etcpve/agents/kit/method"
	"etcpve/agents/kit/task"
	"etcpve/agents/storage"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/format/tasks"
)

// Fetch is the type of the task that downloads a template.
const Fetch = "aplinfo"

// Methods are what can be asked of a node about templates. Logs is where its tasks have
// theirs.
func (s Store) Methods(c storage.Catalog, logs string) []method.Method {
	return method.Table(schema.Keys{"storage": schema.Named("pve-storage-id").Must().Help("The storage to download the template to.")}, append(s.images(c, logs),
		method.Method{At: "GET /nodes/{node}/aplinfo", Text: "List the container templates that are available for download.", OnNode: true, Do: s.show},
		method.Method{At: "POST /nodes/{node}/aplinfo", Tool: "pveam download <storage> <template>", Text: "Download a container template to a storage.", OnNode: true,
			Needs: method.On("/storage/{storage}", "Datastore.AllocateTemplate"),
			Keys:  tasks.Parameters(Fetch).With(schema.Keys{"storage": schema.Named("pve-storage-id").Must().Help("The storage to download the template to.")}),
			Do: func(ctx context.Context, call *method.Call) (any, error) {
				r := task.Request{Type: Fetch, ID: call.Values["storage"], User: call.Caller.String(), Params: map[string]string{"template": call.Values["template"]}}
				return task.Asking{Tree: c.Tree, Node: c.Node, LogDir: logs, Line: call.Line}.Answer(ctx, r)
			}})...)
}

// Handlers are the tasks of a node.
func (s Store) Handlers(c storage.Catalog) map[string]task.Handler {
	return map[string]task.Handler{pull: func(ctx context.Context, r task.Request, log *task.Log) error {
		return s.pull(ctx, c, r.ID, r.Params["reference"], r.Params["filename"], log.Printf)
	}, Fetch: func(ctx context.Context, r task.Request, log *task.Log) error {
		return s.Download(ctx, c, r.ID, r.Params["template"], log.Printf)
	}}
}

func (s Store) show(context.Context, *method.Call) (any, error) {
	all, err := s.List()
	if err != nil {
		return nil, err
	}
	list := []method.Record{}
	for _, a := range all {
		r := method.Record{"template": a.Name(), "package": a.Package, "version": a.Version, "type": a.Type, "os": a.OS, "section": a.Section, "architecture": a.Architecture, "source": a.Source}
		for key, text := range map[string]string{
			"location": a.Location, "md5sum": a.MD5, "sha512sum": a.SHA512, "maintainer": a.Maintainer, "infopage": a.Infopage, "manageurl": a.ManageURL,
			"headline": a.Headline, "description": a.Description,
		} {
			r.Put(key, text)
		}
		list = append(list, r)
	}
	return list, nil
}
