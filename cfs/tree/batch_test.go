package tree

import (
	"errors"
	"reflect"
	"testing"

	"etcpve/cfs/command"
)

func commitTo(t *testing.T, tree *Tree, c command.Command) Result {
	t.Helper()
	again, err := command.Unmarshal(c.Marshal())
	if err != nil {
		t.Fatal(err)
	}
	x := tree.Begin()
	r, changes := x.Apply(tree.Index()+1, again)
	x.Publish()
	if r.Err != nil && len(changes) > 0 {
		t.Errorf("a refused command reports %v", changes)
	}
	return r
}

func TestABatchIsBoundToAllThatItsStageHasRead(t *testing.T) {
	write := func(path string) command.Command {
		return command.Command{Op: command.Write, Path: path, Data: []byte(path)}
	}
	for name, c := range map[string]struct {
		meanwhile command.Command
		want      error
	}{
		"another file":             {write("other"), nil},
		"a file that was listed":   {write("dir/listed"), nil},
		"a file that was read":     {write("read"), ErrConflict},
		"a name that was missing":  {write("absent"), ErrConflict},
		"a file that is written":   {write("written"), ErrConflict},
		"a new name in a listing":  {write("dir/new"), ErrConflict},
		"a removal from a listing": {command.Command{Op: command.Remove, Path: "dir/listed"}, ErrConflict},
	} {
		tree := New()
		for _, c := range []command.Command{{Op: command.Mkdir, Path: "dir"}, write("dir/listed"), write("read"), write("written")} {
			commitTo(t, tree, c)
		}
		s := tree.Stage()
		s.Try(write("dir/staged"))
		s.Try(command.Command{Op: command.Rename, Path: "written", To: "renamed"})
		dir, _ := s.Lookup("dir")
		s.List(dir.Inode)
		s.Lookup("read")
		s.Lookup("absent")
		if _, ok := tree.Lookup("dir/staged"); ok {
			t.Fatal("the stage has changed the tree")
		}
		commitTo(t, tree, c.meanwhile)
		r := commitTo(t, tree, *s.Batch())
		if _, applied := tree.Lookup("renamed"); !errors.Is(r.Err, c.want) || applied != (c.want == nil) {
			t.Errorf("%s: got %v, applied %v; want %v", name, r.Err, applied, c.want)
		}
	}
}

func TestABatchWithARefusedStepChangesNothing(t *testing.T) {
	tree := New()
	for _, dir := range []string{"nodes", "nodes/a", "nodes/a/lxc", "nodes/a/qemu-server"} {
		commitTo(t, tree, command.Command{Op: command.Mkdir, Path: dir})
	}
	commitTo(t, tree, command.Command{Op: command.Write, Path: "old", Data: []byte("old")})
	before := tree.State()
	r := commitTo(t, tree, command.Command{Op: command.Batch, Steps: []command.Step{
		{Op: command.Remove, Path: "old"}, {Op: command.Write, Path: "nodes/a/lxc/100.conf"}, {Op: command.Write, Path: "nodes/a/qemu-server/100.conf"}}})
	before.Index++
	if _, hasGuest := tree.Guest(100); r.Err != ErrExist || r.Inode != 3 || hasGuest || !reflect.DeepEqual(tree.State(), before) {
		t.Errorf("got %+v, guest %v, state %+v; want ErrExist at step 3 and %+v", r, hasGuest, tree.State(), before)
	}
}
