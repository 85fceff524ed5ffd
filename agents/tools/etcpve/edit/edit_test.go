package edit

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"etcpve/agents/plan"
	"etcpve/cfs/layout"
	"etcpve/cfs/layout/pvefs"
)

const (
	vmPath = "nodes/n1/qemu-server/100.conf"
	vm     = "cores: 1\nmemory: 32\nscsi0: nas:100/vm-100-disk-0.raw\n"
)

type rig struct {
	t     *testing.T
	tree  pvefs.Tree
	state string
	out   strings.Builder
	plan  plan.Result
}

func newRig(t *testing.T) *rig {
	r := &rig{t: t, tree: pvefs.At(t.TempDir()), state: t.TempDir()}
	err := errors.Join(os.MkdirAll(r.tree.Path("nodes/n1/qemu-server"), 0o755), os.MkdirAll(r.tree.Path("nodes/n2/qemu-server"), 0o755),
		os.WriteFile(r.tree.Path(vmPath), []byte(vm), 0o640))
	if err != nil {
		t.Fatal(err)
	}
	t.Setenv("XDG_STATE_HOME", r.state)
	t.Setenv("VISUAL", "")
	return r
}

// edit runs one script in the tree for each time that the editor is opened, with the copy as $1.
func (r *rig) edit(s *Session, name string, scripts ...string) error {
	dir := r.t.TempDir()
	editor := fmt.Sprintf("cd %s; echo >>%s/rounds; case $(wc -l <%[2]s/rounds) in\n", r.tree.Dir(), dir)
	for i, script := range scripts {
		editor += fmt.Sprintf("%d) %s;;\n", i+1, script)
	}
	if err := os.WriteFile(dir+"/editor", []byte(editor+"esac\n"), 0o600); err != nil {
		r.t.Fatal(err)
	}
	r.t.Setenv("EDITOR", "sh "+dir+"/editor")
	s.Tree, s.Out, s.Err = r.tree, &r.out, &r.out
	s.Plan = func(context.Context, plan.Files) (plan.Result, error) { return r.plan, nil }
	return s.Run(r.t.Context(), name)
}

func (r *rig) want(path, want string, copies int) {
	r.t.Helper()
	got, _ := os.ReadFile(r.tree.Path(path))
	left, _ := filepath.Glob(r.state + "/etcpve/edit/*")
	if string(got) != want || len(left) != copies {
		r.t.Errorf("%s has\n%sand %d copies are left, want\n%sand %d; output:\n%s", path, got, len(left), want, copies, &r.out)
	}
}

func TestEdits(t *testing.T) {
	const more, cores = `sed -i s/32/64/ $1`, "sed -i 's/cores: 1/cores: 2/' " + vmPath
	edited := strings.Replace(vm, "32", "64", 1)
	for name, c := range map[string]struct {
		scripts []string
		want    string
		err     error
	}{
		"no change":             {nil, vm, nil},
		"a private copy":        {[]string{`test $(stat -c %a $TMPDIR) = 700 && test -z "${1##$TMPDIR/*}" && ` + more}, edited, nil},
		"the error at its line": {[]string{`sed -i s/32/4G/ $1`, `grep -A1 ^memory $1 | grep -q '^# etcpve-edit: memory' && sed -i s/4G/64/ $1`}, edited, nil},
		"given up":              {[]string{`sed -i s/32/4G/ $1`}, vm, ErrRefused},
		"wrong again and again": {[]string{`echo x >>$1`, `echo x >>$1`, `echo x >>$1`, `exit 1`}, vm, ErrRefused},
		"merged":                {[]string{more + "; " + cores}, strings.Replace(edited, "cores: 1", "cores: 2", 1), nil},
		"a conflict accepted":   {[]string{more + "; sed -i s/32/48/ " + vmPath, `grep -q 'their line is left out: memory: 48' $1 && sed -i /^#/d $1`}, edited, nil},
		"a conflict left":       {[]string{more + "; sed -i s/32/48/ " + vmPath}, strings.Replace(vm, "32", "48", 1), ErrConflict},
		"removed meanwhile":     {[]string{more + "; rm " + vmPath}, "", ErrConflict},
		"a disk cut off":        {[]string{`sed -i /^scsi0/d $1`}, vm, ErrNotConfirmed},
	} {
		t.Run(name, func(t *testing.T) {
			r, copies := newRig(t), 0
			if err := r.edit(&Session{}, "100", c.scripts...); !errors.Is(err, c.err) {
				t.Errorf("got %v, want %v", err, c.err)
			}
			if c.err != nil {
				copies = 1
			}
			r.want(vmPath, c.want, copies)
		})
	}
}

func TestAnUnsavedTextIsResumedAfterAMigrationAndAnotherChange(t *testing.T) {
	const moved = "nodes/n2/qemu-server/100.conf"
	r := newRig(t)
	err := r.edit(&Session{}, vmPath, fmt.Sprintf("sed -i s/32/64/ $1; echo 'name: a' >>%s; mv %[1]s %s; exit 1", vmPath, moved))
	if err == nil || !strings.Contains(err.Error(), "--resume") {
		t.Errorf("a failed editor gives %v, want an error that names --resume", err)
	}
	if err := r.edit(&Session{Resume: true}, "100"); err != nil {
		t.Error(err)
	}
	r.want(moved, strings.Replace(vm, "32", "64", 1)+"name: a\n", 0)
}

func TestAPlanThatInterruptsOrIsIncompleteNeedsAYes(t *testing.T) {
	for _, result := range []plan.Result{{Steps: []plan.Step{{Text: "unplug", Interrupts: true}}}, {Unknown: []plan.Note{{Text: "offline"}}}} {
		r, replies := newRig(t), []string{"e", "y"}
		r.plan = result
		s := &Session{Ask: func(context.Context, string) (reply string) {
			reply, replies = replies[0], replies[1:]
			return reply
		}}
		if err := r.edit(s, "100", "sed -i s/32/48/ $1", "sed -i s/48/64/ $1"); err != nil || len(replies) > 0 || !strings.Contains(r.out.String(), result.String()) {
			t.Errorf("got %v with the replies %q left, and the output\n%s", err, replies, &r.out)
		}
		r.want(vmPath, strings.Replace(vm, "32", "64", 1), 0)
	}
}

func TestOnlyFilesOfTheTreeAreEdited(t *testing.T) {
	r := newRig(t)
	for _, name := range []string{"101", "100.conf", "../x", "/etc/passwd", ".status", "missing/file", "nodes/n2/qemu-server/100.conf", "nodes"} {
		if err := r.edit(&Session{}, name, "echo x >$1"); err == nil {
			t.Errorf("%s was edited, want an error", name)
		}
	}
	if err := r.edit(&Session{}, r.tree.Path("notes"), "echo new >$1"); err != nil {
		t.Error(err)
	}
	r.want("notes", "new\n", 0)
}

func TestTheStatusIsNotFinalWhileAnAgentWorksOnTheSave(t *testing.T) {
	r := newRig(t)
	s := &Session{Tree: r.tree, file: target{tree: r.tree, path: vmPath}}
	status := r.tree.Path(".status", vmPath)
	for pending, wantFinal := range map[string]bool{
		"start: scsi1: its volume is being created":             false,
		"size: scsi0: the volume is 1G and will be grown to 2G": false,
		"power: the guest is not running yet":                   false,
		"power: waiting for the VM to shut down":                false,
		"power: VM is locked (backup)":                          true,
		"cores: needs restart, it is in the section [PENDING]":  true,
	} {
		text := "state: pending\ndigest: " + layout.Digest(vm) + "\npending: " + pending + "\n"
		if err := errors.Join(os.MkdirAll(filepath.Dir(status), 0o755), os.WriteFile(status, []byte(text), 0o640)); err != nil {
			t.Fatal(err)
		}
		if _, isFinal := s.readStatus(); isFinal != wantFinal {
			t.Errorf("%s: got final %t, want %t", pending, isFinal, wantFinal)
		}
	}
}

func TestAnEditorsRescueFileIsNamedAndKept(t *testing.T) {
	r := newRig(t)
	if err := r.edit(&Session{}, "100", "echo typed >$1.save; exit 1"); err == nil || !strings.Contains(err.Error(), "--resume") {
		t.Errorf("a failed editor gives %v, want an error that names --resume", err)
	}
	r.out.Reset()
	if err := r.edit(&Session{Resume: true}, "100"); err != nil {
		t.Error(err)
	}
	left, _ := filepath.Glob(r.state + "/etcpve/edit/*/etc/pve/" + vmPath + "*")
	if len(left) != 1 || !strings.HasSuffix(left[0], ".save") || !strings.Contains(r.out.String(), left[0]) {
		t.Errorf("got the files %q and the output %q, want only the rescue file, and its name", left, &r.out)
	}
}
