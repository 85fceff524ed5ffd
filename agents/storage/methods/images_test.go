package methods

import (
	"bytes"
	"errors"
	"mime/multipart"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"etcpve/agents/kit/task"
	"etcpve/agents/rest/resttest"
)

const form = resttest.Root + "\nContent-Type: application/x-www-form-urlencoded"

func TestStoragesListTheirFormats(t *testing.T) {
	tree, s := serve(t)
	tree.Put("storage.cfg", "dir: one\n\tpath "+t.TempDir()+"\n\tcontent images\n\tformat qcow2\n")
	const want = `"format":[{"qcow2":1,"raw":1,"subvol":1,"vmdk":1},"qcow2"],"formats":{"default":"qcow2","supported":["qcow2","raw","subvol","vmdk"]}`
	for query, listed := range map[string]bool{"&format=1": true, "": false} {
		if _, body := s.Ask("GET", "/api2/json/nodes/n1/storage?storage=one"+query, resttest.Root, nil); strings.Contains(body, want) != listed {
			t.Errorf("%q: got %s, want formats: %v", query, body, listed)
		}
	}
}

func TestOnlyRealImagesAreUploadedOrDownloaded(t *testing.T) {
	tree, s := serve(t)
	tree.Put("storage.cfg", "dir: one\n\tpath "+tree.Mount.Path("one")+"\n\tcontent import\n")
	files := t.TempDir()
	create := exec.Command("sh", "-ec", `echo text | tee text.qcow2 text.vmdk >text.raw
cp text.raw plain.img; gzip <text.raw >text2.qcow2.gz; cp text.raw text3.raw.xz
qemu-img create -q -f qcow2 cloud.img 1M; xz <cloud.img >packed.img.xz; bzip2 <cloud.img >small.qcow2.bz2
qemu-img create -q -f qcow2 -b cloud.img -F qcow2 overlay.img
qemu-img create -q -f qcow2 good.qcow2 1M; qemu-img create -q -f qcow2 -b good.qcow2 -F qcow2 backed.qcow2`)
	create.Dir = files
	tree.Must(create.Run())
	server := httptest.NewServer(http.FileServer(http.Dir(files)))
	defer server.Close()
	const at = "/api2/json/nodes/n1/storage/one/"
	for name, want := range map[string]string{
		"good.qcow2": "OK", "text.raw": "OK", "text.qcow2": "not a valid qcow2 image", "text.vmdk": "not a valid vmdk image", "backed.qcow2": "has a backing file",
		"cloud.img": "OK", "plain.img": "OK", "packed.img.xz": "OK", "small.qcow2.bz2": "OK",
		"overlay.img": "has a backing file", "text2.qcow2.gz": "not a valid qcow2 image", "text3.raw.xz": "not compressed with xz",
	} {
		content, err := os.ReadFile(filepath.Join(files, name))
		tree.Must(err)
		var b bytes.Buffer
		w := multipart.NewWriter(&b)
		tree.Must(w.WriteField("content", "import"))
		f, err := w.CreateFormFile("filename", "up-"+name)
		tree.Must(err)
		_, err = f.Write(content)
		tree.Must(err)
		tree.Must(w.Close())
		_, uploaded := s.Send("POST", at+"upload", resttest.Root+"\nContent-Type: "+w.FormDataContentType(), &b)
		_, downloaded := s.Ask("POST", at+"download-url", form, url.Values{"content": {"import"}, "filename": {"down-" + name}, "url": {server.URL + "/" + name}})
		for _, body := range []string{uploaded, downloaded} {
			if got := await(t, tree, body); !strings.Contains(got, want) {
				t.Errorf("%s: got %q, want %q", name, got, want)
			}
		}
	}
	entries, err := os.ReadDir(tree.Mount.Path("one/import"))
	tree.Must(err)
	var got []string
	for _, e := range entries {
		got = append(got, e.Name())
	}
	var want []string
	for _, way := range []string{"down-", "up-"} {
		for _, name := range []string{"cloud.qcow2", "good.qcow2", "packed.qcow2", "plain.raw", "small.qcow2", "text.raw"} {
			want = append(want, way+name)
		}
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

// TestARawImageInUseIsCopied on its own node, as the CSI driver does for a snapshot.
func TestARawImageInUseIsCopied(t *testing.T) {
	tree, _ := serve(t)
	root := tree.Mount.Path("one")
	tree.Put("storage.cfg", "dir: one\n\tpath "+root+"\n\tcontent images\n")
	content := strings.Repeat("data", 1<<18)
	tree.Put("one/images/100/vm-100-disk-0.raw", content)
	writer := exec.Command("qemu-io", "-f", "raw", filepath.Join(root, "images/100/vm-100-disk-0.raw"))
	input, err := writer.StdinPipe()
	tree.Must(err)
	output, err := writer.StdoutPipe()
	tree.Must(err)
	tree.Must(writer.Start())
	defer func() { tree.Must(errors.Join(input.Close(), writer.Wait())) }()
	_, err = output.Read(make([]byte, 1)) // its prompt: the image is open and locked
	tree.Must(err)
	tree.Must(task.Ask(t.Context(), tree.Mount, "n1", task.Request{Type: copyTask, Params: map[string]string{"volume": "one:100/vm-100-disk-0.raw", keyTarget: "one:100/vm-100-copy.raw"}}))
	if tree.Read("one/images/100/vm-100-copy.raw") != content {
		t.Error("the copy differs from the image")
	}
}
