package methods

import (
	"crypto/sha256"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"etcpve/agents/kit/fetch/fetchtest"
	"etcpve/agents/rest/resttest"
)

func TestCloudImagesAreListedAndDownloaded(t *testing.T) {
	tree, s := serve(t)
	tree.Put("storage.cfg", "dir: one\n\tpath "+tree.Mount.Path("one")+"\n\tcontent import\n")
	mirror, url := fetchtest.Mirror(t, tree.Mount)
	script := exec.Command("sh", "-ec", "qemu-img create -q -f qcow2 box.img 1M; xz box.img")
	script.Dir = mirror
	if out, err := script.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	published, err := os.ReadFile(filepath.Join(mirror, "box.img.xz"))
	tree.Must(err)
	sum := fmt.Sprintf("%x", sha256.Sum256(published))
	const entry = "image: %s\n\turl %s/box.img.xz\n\tchecksum sha256:%s\n\n"
	tree.Put("cloud-images.cfg", fmt.Sprintf(entry, "abox/1.0", url, sum)+fmt.Sprintf(entry, "damaged/1", url, strings.Repeat("0", 64)))

	listed := `[{"builtin":0,"checksum":"sha256:` + sum + `","name":"abox/1.0","url":"` + url + `/box.img.xz"},{"builtin":1,`
	s.Want([][3]string{{"GET /etcpve/cloud-images", listed, listed}})
	file := "abox-1.0-" + sum[:8] + ".qcow2"
	for _, c := range [][3]string{
		{resttest.Ann, "abox/1.0", "Permission check failed (/storage/one, Datastore.AllocateTemplate)"},
		{resttest.Root, "abox/1.0", "OK"},
		{resttest.Root, "abox/1.0", "already on the storage, as one:import/" + file},
		{resttest.Root, "damaged/1", "checksum mismatch"},
		{resttest.Root, "unknown/1", "there is no cloud image 'unknown/1'"},
	} {
		_, body := s.Send("POST", "/api2/json/etcpve/nodes/n1/storage/one/cloud-image", c[0]+"\nContent-Type: application/x-www-form-urlencoded", strings.NewReader("name="+c[1]))
		if got := await(t, tree, body); !strings.Contains(got, c[2]) {
			t.Errorf("%s: got %s, want %s", c[1], got, c[2])
		}
	}
	want := []string{tree.Mount.Path("one/import", file)}
	if got, _ := filepath.Glob(tree.Mount.Path("one/import/*")); !slices.Equal(got, want) {
		t.Fatalf("got the files %v, want %v", got, want)
	}
	if out, err := exec.Command("qemu-img", "check", "-f", "qcow2", want[0]).CombinedOutput(); err != nil {
		t.Errorf("%v: %s", err, out)
	}
}
