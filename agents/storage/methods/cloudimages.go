package methods

import (
	"context"
	"fmt"
	"strings"

	"etcpve/agents/kit/compressed"
	"etcpve/agents/kit/method"
	"etcpve/agents/kit/task"
	"etcpve/agents/storage"
	"etcpve/agents/storage/cloudimage"
	"etcpve/cfs/format/schema"
)

// cloudImages are the methods about the cloud images that have a name.
func (d domain) cloudImages() []method.Method {
	return []method.Method{
		{At: "GET /etcpve/cloud-images", Tool: "pvesm cloud-image list", Text: "List the cloud images whose names import-from accepts.", Do: d.listCloudImages, Columns: "name comment url"},
		{At: "POST /etcpve/nodes/{node}/storage/{storage}/cloud-image", Tool: "pvesm cloud-image download <storage> <name>", OnNode: true, Do: d.downloadCloudImage,
			Text:  "Download the current version of a cloud image to a storage with the content type import.",
			Needs: append(method.On("/storage/{storage}", "Datastore.AllocateTemplate"), accessNetwork),
			Keys:  schema.Keys{"name": schema.Named("image-name").Must().Help("Name of the cloud image, such as debian/13.")}},
	}
}

func (d domain) listCloudImages(context.Context, *method.Call) (any, error) {
	images, err := cloudimage.List(d.Tree)
	all := []method.Record{}
	for _, i := range images {
		r := method.Record{"name": i.Name, "url": i.URL, "checksum": i.Checksum, "builtin": method.Flag(i.IsBuiltin)}
		r.Put("comment", i.Comment)
		all = append(all, r)
	}
	return all, err
}

// versionDigits is how much of its checksum tells one version of an image from the next.
const versionDigits = 8

// downloadCloudImage stores an image as import/debian-13-DIGITS.FORMAT.
func (d domain) downloadCloudImage(ctx context.Context, c *method.Call) (any, error) {
	image, err := cloudimage.Find(d.Tree, c.Values["name"])
	if err != nil {
		return nil, method.BadParameter(map[string]string{"name": err.Error()})
	}
	checksum, err := image.CurrentChecksum(ctx, d.Tree)
	if err != nil {
		return nil, err
	}
	algorithm, digest, _ := strings.Cut(checksum, ":")
	name := strings.ReplaceAll(image.Name, "/", "-") + "-" + digest[:versionDigits] + ".img"
	_, compression := compressed.CutEnding(image.URL)
	id, to, err := d.targetVolume(ctx, c.Values["storage"], storage.Import, name)
	if err != nil {
		return nil, err
	}
	if file, exists := to.existing(); exists {
		return nil, fmt.Errorf("the current version of %s is already on the storage, as %s:import/%s", image.Name, c.Values["storage"], file)
	}
	params := map[string]string{storage.KeyVolume: id, keyURL: image.URL, keyPacked: compression, keyHow: algorithm, keyWanted: digest}
	return task.Asking{Tree: d.Tree, Node: d.Node, Line: c.Line}.Answer(ctx, task.Request{Type: downloadTask, User: c.Caller.String(), Params: params})
}
