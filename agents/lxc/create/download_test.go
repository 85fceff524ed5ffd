package create

import (
	"crypto/sha512"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"etcpve/agents/kit/method"
	"etcpve/agents/kit/task"
	"etcpve/cfs/format/schema"
	"etcpve/fixtures/await"
)

// TestCreatesFromANamedTemplate also holds the download back, to see that the VMID is taken meanwhile.
func TestCreatesFromANamedTemplate(t *testing.T) {
	s, source, proceed := newScene(t), t.TempDir(), make(chan struct{})
	archive, err := os.ReadFile(s.template)
	if err != nil {
		t.Fatal(err)
	}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		select {
		case <-proceed:
			http.ServeFile(w, r, s.template)
		case <-t.Context().Done():
		}
	}))
	t.Cleanup(server.Close)
	const entry = "Package: box-%d-default\nVersion: 1\nType: lxc\nOS: alpine\nArchitecture: %s\nLocation: %s/box.tar.gz\nsha512sum: %x\n\n"
	index := fmt.Sprintf(entry, 1, runtime.GOARCH, server.URL, sha512.Sum512(archive)) + fmt.Sprintf(entry, 2, runtime.GOARCH, server.URL, sha512.Sum512(nil))
	for path, text := range map[string]string{filepath.Join(source, "aplinfo.dat"): index, s.At.Tree.Path("aplinfo.cfg"): source} {
		if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}

	values := schema.Values{"node": "n1", "vmid": "101", "ostemplate": "box/1", "rootfs": "0", "hostname": "web"}
	upid, err := s.Methods("")[0].Do(t.Context(), &method.Call{Caller: method.Administrator, Values: values, Rights: method.All{}})
	if err != nil {
		t.Fatal(err)
	}
	await.Equal(t, "the file during the download", func() string {
		text, _ := os.ReadFile(s.At.Tree.Path("nodes/n1/lxc/101.conf"))
		return string(text)
	}, "lock: create\n")
	close(proceed)
	await.Equal(t, "the task", func() string {
		f, _ := task.Named(s.At.Tree, "n1", upid.(string))
		return f.Status
	}, "OK")
	if text, err := os.ReadFile(filepath.Join(s.store, "images/101/subvol-101-disk-0.subvol/etc/hostname")); string(text) != "web\n" {
		t.Errorf("got the host name %q, %v; want web", text, err)
	}

	for name, want := range map[string]string{"box/2": "checksum mismatch", "box/3": "no such template: box/3"} {
		if err := s.ask("102", map[string]string{"ostemplate": name, "rootfs": "local:0"}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %s", name, err, want)
		}
		volumes, _ := filepath.Glob(filepath.Join(s.store, "images/102/*"))
		if _, err := os.Stat(s.At.Tree.Path("nodes/n1/lxc/102.conf")); err == nil || volumes != nil {
			t.Errorf("%s: the container's file or its volumes %v were left", name, volumes)
		}
	}
}
