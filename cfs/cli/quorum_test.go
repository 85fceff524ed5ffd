package cli

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"etcpve/cfs/format/schema"
)

// TestNoQuorumComesFirst: whatever a tool wanted to write, and however much its error has
// kept of the cause, it names the quorum when that is missing, and only then.
func TestNoQuorumComesFirst(t *testing.T) {
	for members, missing := range map[string]bool{
		`{"nodename": "a", "version": 4, "cluster": {"name": "c", "version": 2, "nodes": 2, "quorate": 0}}`: true,
		`{"nodename": "a", "version": 4, "cluster": {"name": "c", "version": 2, "nodes": 2, "quorate": 1}}`: false,
		`{"nodename": "a", "version": 4}`: false,
	} {
		dir := t.TempDir()
		if err := os.WriteFile(filepath.Join(dir, ".members"), []byte(members), 0o600); err != nil {
			t.Fatal(err)
		}
		mode := fs.FileMode(0o755)
		if missing {
			mode = 0o555 // as pmxcfs shows every directory without quorum
		}
		if err := os.Mkdir(filepath.Join(dir, "nodes"), mode); err != nil {
			t.Fatal(err)
		}
		path := dir + "/priv/lock/file-user_cfg"
		for _, err := range []error{
			&fs.PathError{Op: "mkdir", Path: path, Err: syscall.EACCES},
			&os.LinkError{Op: "rename", Old: path + ".tmp", New: path, Err: syscall.EACCES},
			errors.New("create user failed: lock 'file-user_cfg': mkdir " + path + ": permission denied"),
		} {
			tool := Tool{Name: "t", Commands: []Command{{Words: "do", Options: schema.Keys{}, Run: func(context.Context, *Call) error { return err }}}}
			var out strings.Builder
			tool.Run(t.Context(), []string{"do"}, nil, &out, &out)
			if got := strings.HasPrefix(out.String(), "no quorum"); got != missing || !strings.Contains(out.String(), err.Error()) {
				t.Errorf("%s\n%s", members, out.String())
			}
		}
	}
	other := errors.New("unrelated")
	if explainQuorum(other) != other || explainQuorum(nil) != nil {
		t.Error("another error is changed")
	}
}

func TestAQuorumThatIsBackIsStillNamed(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("needs root: other users are also refused for lack of rights")
	}
	dir := t.TempDir()
	if err := os.WriteFile(dir+"/.members", []byte(`{"nodename": "a", "cluster": {"name": "c", "quorate": 1}}`), 0o600); err != nil {
		t.Fatal(err)
	}
	err := explainQuorum(&fs.PathError{Op: "open", Path: dir + "/power/100", Err: syscall.EACCES})
	if want := "no quorum: " + dir + " was read-only for a moment"; !strings.HasPrefix(err.Error(), want) {
		t.Errorf("got %q, want %q", err, want)
	}
}
