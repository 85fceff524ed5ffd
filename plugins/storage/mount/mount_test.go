package mount

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"etcpve/agents/kit/host"
	"etcpve/agents/kit/host/hosttest"
	"etcpve/agents/storage"
	"etcpve/cfs/layout/pvefs"
)

// newStorage is a storage below a directory of the test; mounted says whether
// something is mounted there.
func newStorage(t *testing.T, p Plugin, mounted bool, values map[string]string) (Plugin, *storage.Config) {
	t.Helper()
	c := &storage.Config{ID: "nas", Type: p.kind, Values: values}
	p.mountinfo = filepath.Join(t.TempDir(), "mountinfo")
	p.locks = t.TempDir()
	text := "22 1 0:20 / /proc rw - proc proc rw\n"
	if mounted {
		text += "40 1 0:50 / " + c.Path() + " rw - nfs4 s:/x rw\n"
	}
	if err := os.WriteFile(p.mountinfo, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return p, c
}

func TestMountCommands(t *testing.T) {
	tree := pvefs.At(t.TempDir())
	for _, dir := range []string{"priv/storage", "priv/ceph"} {
		if err := os.MkdirAll(tree.Path(dir), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	for _, file := range []string{"priv/storage/nas.pw", "priv/ceph/nas.secret"} {
		if err := os.WriteFile(tree.Path(file), nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for _, c := range []struct {
		name   string
		plugin func(storage.Runner) Plugin
		values map[string]string
		want   string // PATH and TREE stand for the test's own
	}{
		{"nfs", NFS, map[string]string{"server": "127.0.0.1", "export": "/x", "options": "vers=3,soft,port=" + listen(t, "127.0.0.1")},
			"$ mount -t nfs 127.0.0.1:/x PATH -o vers=3,soft,port=PORT\n"},
		{"nfs 4 by IPv6", NFS, map[string]string{"server": "::1", "export": "/x", "options": "port=" + listen(t, "::1")},
			"$ mount -t nfs '[::1]:/x' PATH -o port=PORT\n"},
		{"cifs guest", func(r storage.Runner) Plugin { return CIFS(r, pvefs.At(t.TempDir())) }, map[string]string{"server": "w", "share": "s$", "subdir": "/a"},
			"$ smbclient '//w/s$' -d 0 -U Guest -N -c 'echo 1 0'\n$ mount -t cifs '//w/s$/a' PATH -o soft,guest,username=guest\n"},
		{"cifs with Kerberos", func(r storage.Runner) Plugin { return CIFS(r, pvefs.At(t.TempDir())) },
			map[string]string{"server": "127.0.0.1", "share": "s", "options": "sec=krb5i,port=" + listen(t, "127.0.0.1")},
			"$ mount -t cifs //127.0.0.1/s PATH -o soft,sec=krb5i,port=PORT\n"},
		{"cifs user", func(r storage.Runner) Plugin { return CIFS(r, tree) },
			map[string]string{"server": "w", "share": "s", "username": "u", "domain": "D", "smbversion": "3.0"},
			"$ smbclient //w/s -d 0 -W D -U u -A TREE/priv/storage/nas.pw -c 'echo 1 0'\n" +
				"$ mount -t cifs //w/s PATH -o soft,username=u,credentials=TREE/priv/storage/nas.pw,domain=D,vers=3.0\n"},
		{"cephfs", func(r storage.Runner) Plugin { return CephFS(r, tree) }, map[string]string{"monhost": "10.0.0.1 10.0.0.2", "fs-name": "f"},
			"$ mount -t ceph 10.0.0.1,10.0.0.2:/ PATH -o name=admin,secretfile=TREE/priv/ceph/nas.secret,fs=f,recover_session=clean\n"},
		{"cephfs by fuse", func(r storage.Runner) Plugin { return CephFS(r, tree) }, map[string]string{"monhost": "10.0.0.1,10.0.0.2", "fuse": "1", "subdir": "/a;b c,d", "username": "u", "options": "_netdev,ceph.client_oc=false,noatime"},
			"$ ceph-fuse PATH --id=u '--client_mountpoint=/a;b c,d' --keyfile=TREE/priv/ceph/nas.secret --mon_host=10.0.0.1,10.0.0.2 --client_oc=false -o noatime\n"},
	} {
		t.Run(c.name, func(t *testing.T) {
			path := filepath.Join(t.TempDir(), "m")
			_, port, _ := strings.Cut(c.values["options"], "port=")
			if strings.Contains(c.want, "PORT") && port == "" {
				t.Skip("this machine has no such address")
			}
			c.values["path"], c.values["content"] = path, "iso"
			script := hosttest.New(t, strings.NewReplacer("PATH", path, "TREE", tree.Dir(), "PORT", port).Replace(c.want))
			p, s := newStorage(t, c.plugin(script), false, c.values)
			err := p.Activate(t.Context(), s)
			if s.Bool("fuse") { // the script mounts nothing and succeeds
				if entries, _ := os.ReadDir(path); !errors.Is(err, storage.ErrOffline) || len(entries) > 0 {
					t.Errorf("got %v and the files %v, want an offline storage and an empty mount point", err, entries)
				}
				return
			}
			if err != nil {
				t.Fatal(err)
			}
			if _, err := os.Stat(filepath.Join(path, "template/iso")); err != nil {
				t.Error(err)
			}
		})
	}
}

// listen is a server that has nothing but the port of NFS; it returns that port, or ""
// where the address does not exist.
func listen(t *testing.T, address string) (port string) {
	t.Helper()
	l, err := net.Listen("tcp", net.JoinHostPort(address, "0"))
	if err != nil {
		return ""
	}
	t.Cleanup(func() { _ = l.Close() })
	_, port, _ = net.SplitHostPort(l.Addr().String())
	return port
}

func TestNFSIsAskedOnItsOwnPort(t *testing.T) {
	for _, c := range [][3]string{
		{"nas", "", "nas:2049"}, {"2001:db8::1", "vers=4.2,soft", "[2001:db8::1]:2049"}, {"[2001:db8::1]", "vers=4.2, port=20049", "[2001:db8::1]:20049"},
	} {
		if got := serverAddresses(&storage.Config{Values: map[string]string{"server": c[0], "options": c[1]}}, nfsPort); len(got) != 1 || got[0] != c[2] {
			t.Errorf("%s, %s: %s, want %s", c[0], c[1], got, c[2])
		}
	}
}

func TestDeadServerIsNotMounted(t *testing.T) {
	closed, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	_, port, _ := net.SplitHostPort(closed.Addr().String())
	_ = closed.Close()
	p, c := newStorage(t, NFS(hosttest.New(t, "")), false,
		map[string]string{"server": "127.0.0.1", "export": "/x", "options": "port=" + port, "path": filepath.Join(t.TempDir(), "m")})
	if err := p.Activate(t.Context(), c); !errors.Is(err, storage.ErrOffline) {
		t.Errorf("activate: %v", err)
	}
	if _, err := os.Stat(c.Path()); !os.IsNotExist(err) {
		t.Errorf("the mount point was made: %v", err)
	}
	if _, err := p.Status(t.Context(), c); !errors.Is(err, storage.ErrOffline) {
		t.Errorf("status: %v", err)
	}
}

// silent is a machine on which every command waits for a server.
type silent struct{}

func (silent) Run(ctx context.Context, c host.Command) ([]byte, error) {
	<-ctx.Done()
	return nil, fmt.Errorf("%s: %w", c.Argv[0], ctx.Err())
}

func TestHungServerKeepsNobodyWaiting(t *testing.T) {
	p, c := newStorage(t, NFS(silent{}), true, map[string]string{"server": "s", "export": "/x", "path": "/mnt/hung storage"})
	// Blanks of a path are octal there.
	if err := os.WriteFile(p.mountinfo, []byte(`40 1 0:50 / /mnt/hung\040storage rw - nfs4 s:/x rw`), 0o600); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	if err := p.Activate(ctx, c); !errors.Is(err, storage.ErrOffline) || !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("activate: %v", err)
	}
	if _, err := p.Status(ctx, c); !errors.Is(err, storage.ErrOffline) {
		t.Errorf("status: %v", err)
	}
}

func TestStatusAndUnmount(t *testing.T) {
	path := t.TempDir()
	script := hosttest.New(t, "$ stat -f -c '%S %b %f %a' "+path+"\n> 4096 100 60 50\n$ umount "+path+"\n")
	p, c := newStorage(t, NFS(script), true, map[string]string{"path": path})
	s, err := p.Status(t.Context(), c)
	if want := (storage.Status{Total: 409600, Used: 163840, Available: 204800}); err != nil || s != want {
		t.Errorf("%+v, %v; want %+v", s, err, want)
	}
	if err := p.Deactivate(t.Context(), c); err != nil {
		t.Error(err)
	}
}

func TestAnEvictedCephFSIsMountedAgain(t *testing.T) {
	const evicted = `$ stat -f -c '%S %b %f %a' PATH
> 4096 100 60 50
$ stat --cached=never -c %Y PATH
! Permission denied
= 1
`
	const repair = "$ umount --lazy --no-canonicalize PATH\n$ mount -t ceph :/ PATH -o name=admin,recover_session=clean\n"
	path := t.TempDir()
	script := hosttest.New(t, strings.ReplaceAll(strings.Repeat(evicted, 3)+repair, "PATH", path))
	p, c := newStorage(t, CephFS(script, pvefs.At(t.TempDir())), true, map[string]string{"path": path})
	if _, err := p.Status(t.Context(), c); !errors.Is(err, storage.ErrOffline) {
		t.Errorf("status: got %v, want an offline storage", err)
	}
	if err := p.Activate(t.Context(), c); err != nil {
		t.Error(err)
	}
}
