package methods

import (
	"crypto/rand"
	"encoding/base64"
	"io"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"etcpve/agents/rest/resttest"
)

func TestFilesOfBackupsAreServed(t *testing.T) {
	tree, s := serve(t)
	at := tree.Mount.Path("one")
	s.Want([][3]string{{"POST /storage type=dir&storage=one&content=backup&path=" + at, `{"storage"`, ""}})
	dump, root := filepath.Join(at, "dump"), t.TempDir()
	tree.Must(os.MkdirAll(dump, 0o755))
	tree.Must(os.Mkdir(filepath.Join(root, "etc"), 0o755))
	tree.Must(os.WriteFile(filepath.Join(root, "etc/hostname"), []byte("web\n"), 0o644))
	archive := "vzdump-lxc-100-2026_01_02-03_04_05.tar.gz"
	large := make([]byte, 1<<20)
	_, _ = rand.Read(large) // never fails
	tree.Must(os.WriteFile(filepath.Join(root, "large"), large, 0o644))
	if out, err := exec.Command("tar", "-C", root, "-czf", filepath.Join(dump, archive), ".").CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	tree.Must(os.WriteFile(filepath.Join(dump, "vzdump-qemu-101-2026_01_02-03_04_05.vma"), nil, 0o644))
	coded := func(path string) string { return url.QueryEscape(base64.StdEncoding.EncodeToString([]byte(path))) }
	const files = "GET /nodes/n1/storage/one/file-restore/"
	denied := `null,"message":"missing privileges to access one:backup/` + archive + `"`
	s.Want([][3]string{
		{files + "list?filepath=/&volume=backup/" + archive, `[{"filepath":"L2V0Yw==","leaf":0,"mtime":`, denied},
		{files + "list?volume=one:backup/" + archive + "&filepath=" + coded("/etc"), `[{"filepath":"L2V0Yy9ob3N0bmFtZQ==","leaf":1,"mtime":`, denied},
		{files + "list?filepath=x&volume=backup/" + archive, `null,"message":"Parameter verification failed`, ""},
		{files + "download?filepath=" + coded("/gone") + "&volume=backup/" + archive, `null,"message":"'/gone' is not in the backup"`, denied},
		{files + "list?filepath=/&volume=backup/vzdump-qemu-101-2026_01_02-03_04_05.vma", `null,"message":"'vzdump-qemu-101-2026_01_02-03_04_05.vma' has disks`, ""},
	})
	_, body := s.Ask("GET", "/api2/json/nodes/n1/storage/one/file-restore/download?volume=backup/"+archive+"&filepath="+coded("/etc/hostname"), resttest.Root, nil)
	if strings.TrimSpace(body) != "web" {
		t.Errorf("the file is %q", body)
	}
	// Half of a file is not taken for the whole.
	tree.Must(os.Truncate(filepath.Join(dump, archive), 1<<19))
	answer := s.Open("GET", "/api2/json/nodes/n1/storage/one/file-restore/download?volume=backup/"+archive+"&filepath="+coded("/large"), resttest.Root, strings.NewReader(""))
	if got, err := io.ReadAll(answer.Body); err == nil {
		t.Errorf("%d bytes of a file that is cut off are all: %s", len(got), answer.Status)
	}
}
