package ifreload

import (
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

type network struct {
	calls []string
	err   error
}

func (n *network) CheckLocal(func(string, ...any)) error {
	n.calls = append(n.calls, "check")
	return n.err
}

func (n *network) Reload(context.Context, func(string, ...any)) error {
	n.calls = append(n.calls, "reload")
	return n.err
}

func TestOnlyAKnownRequestChangesTheNetwork(t *testing.T) {
	for _, c := range []struct {
		args, calls string
		err         error
		code        int
	}{
		{"-a", "reload", nil, 0},
		{"--all -v", "reload", nil, 0},
		{"-avd", "reload", errors.New("rolled back"), 1},
		{"-a -s", "check", nil, 0},
		{"--syntax-check", "check", errors.New("line 3"), 1},
		{"-ah", "", nil, 0},
		{"", "", nil, 2},
		{"-a -n", "", nil, 2},
		{"-anv", "", nil, 2},
		{"-a --no-act", "", nil, 2},
		{"-a -X vmbr1", "", nil, 2},
		{"-a dsa", "", nil, 2},
	} {
		n := &network{err: c.err}
		code := Run(t.Context(), n, strings.Fields(c.args), io.Discard, io.Discard)
		if calls := strings.Join(n.calls, " "); code != c.code || calls != c.calls {
			t.Errorf("ifreload %s: got the exit code %d and the calls %q, want %d and %q", c.args, code, calls, c.code, c.calls)
		}
	}
}

func TestTheCommandOfIfupdown2IsFound(t *testing.T) {
	for _, dir := range []string{"sbin", "usr/sbin"} {
		root := t.TempDir()
		if got := Original(root); got != "" {
			t.Errorf("got %s without ifupdown2", got)
		}
		want := filepath.Join(root, dir, Name)
		if err := errors.Join(os.MkdirAll(root+"/usr/share/ifupdown2", 0o755), os.MkdirAll(filepath.Dir(want), 0o755), os.WriteFile(want, nil, 0o755)); err != nil {
			t.Fatal(err)
		}
		if got := Original(root); got != want {
			t.Errorf("got %q, want %s", got, want)
		}
	}
}
