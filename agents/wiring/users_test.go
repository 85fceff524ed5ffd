package wiring

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

// TestAUserWorksOnAGuest with the programs that people use, may change what their role says,
// and nothing else.
func TestAUserWorksOnAGuest(t *testing.T) {
	d := newDesk(t)
	const joe, ann = firstUID, firstUID + 1
	d.judged(func(context.Context, []string) (map[string]uint32, error) {
		return map[string]uint32{"joe@pam": joe, "ann@pam": ann}, nil
	})
	d.people.Put(example, "cipassword: secret\ncores: 1\nmemory: 256\n")
	d.people.Put("nodes/n1/qemu-server/200.conf", "memory: 256\n")
	d.people.Put("user.cfg", d.people.Read("user.cfg")+"user:joe@pam:1:0:::::\nuser:ann@pam:1:0:::::\nrole:Tuner:VM.Audit,VM.Config.Memory:\nacl:1:/vms/100:joe@pam:Tuner:\n")
	file := d.tree.Path(example)
	d.await("joe's rights", func() bool {
		info, err := os.Stat(file)
		return err == nil && info.Mode().Perm() == 0o646
	})
	shell := func(uid int, script string) (string, error) {
		cmd := exec.Command("sh", "-c", script)
		cmd.Dir = filepath.Dir(file)
		cmd.Env = append(os.Environ(), "HOME=/nonexistent", "TERM=dumb")
		cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: uint32(uid), Gid: uint32(uid)}}
		out, err := cmd.CombinedOutput()
		return string(out), err
	}
	for _, c := range []struct {
		who           int
		script, after string // "" if it is refused
	}{
		{joe, "cat 100.conf", "memory: 256"},
		{joe, "test -w 100.conf && sed -i s/256/300/ 100.conf", "memory: 300"},
		{joe, "vim.tiny -n -es -c 's/300/301/' -c wq 100.conf || vim.tiny -es -c '%s/300/301/' -c wq 100.conf", "memory: 301"},
		{joe, "sed s/301/302/ 100.conf > /tmp/joe.$$ && cp /tmp/joe.$$ 100.conf; rm /tmp/joe.$$", "memory: 302"},
		{joe, "perl -i -pe s/302/303/ 100.conf", "memory: 303"},
		{joe, "sed -i.bak s/303/304/ 100.conf", ""},
		{joe, "grep 'only root may rename' ../../../.rejected", "memory: 303"},
		{joe, `echo "tags: $(seq -s ';' 300)" >> 100.conf`, ""},
		{joe, "grep '300 tags, at most 256' ../../../.rejected", "memory: 303"},
		{joe, "cat ../../../.history/nodes/n1/qemu-server/100.conf/*", ""},
		{joe, "echo 'balloon: 100' >> 100.conf", "balloon: 100"},
		{joe, "echo 'cpuunits: 100' >> 100.conf", ""},
		{joe, "sed -i 's/cores: 1/cores: 2/' 100.conf", ""},
		{joe, "sed -i /cores/d 100.conf", ""},
		{joe, "echo 'cores: 4' > /tmp/joe.$$; cp /tmp/joe.$$ 100.conf || { rm /tmp/joe.$$; false; }", ""},
		{joe, "echo 'cores: 4' > 100.conf", ""},
		{joe, "truncate -s 0 100.conf", ""},
		{joe, "rm -f 100.conf", ""},
		{joe, "mv 100.conf 300.conf", ""},
		{joe, "mv 100.conf 100.conf~", ""},
		{joe, "cp 100.conf 300.conf", ""},
		{joe, "mkdir more", ""},
		{joe, "cat 200.conf", ""},
		{joe, "echo running > ../../../power/100", ""},
		{joe, "ls ../../../priv", ""},
		{joe, "grep cipassword ../../../.effective/qemu-server/100.conf", "memory: 303"},
		{joe, "cat ../../../.effective/qemu-server/200.conf", ""},
		{ann, "cat ../../../.effective/qemu-server/100.conf", ""},
		{ann, "cat 100.conf", ""},
		{ann, "echo 'balloon: 10' >> 100.conf", ""},
		{ann, "echo > 100.conf.tmp.1", ""},
	} {
		before := d.people.Read(example)
		out, err := shell(c.who, c.script)
		now := d.people.Read(example)
		switch {
		case c.after == "" && (err == nil || now != before):
			t.Errorf("%s: %v %s\nthe file says\n%s", c.script, err, out, now)
		case c.after != "" && (err != nil || !strings.Contains(now, c.after)):
			t.Errorf("%s: %v %s\nthe file says\n%s", c.script, err, out, now)
		case strings.Contains(out, "secret"):
			t.Errorf("%s: shows the password", c.script)
		}
	}
	if now := d.people.Read(example); !strings.Contains(now, "cipassword: secret\ncores: 1\n") {
		t.Errorf("the file says\n%s", now)
	}
	if log := d.people.Read(".history/" + example + "/log"); !strings.Contains(log, " n1 joe@pam ") {
		t.Errorf("the history says\n%s", log)
	}
	for who, sees := range map[int]bool{0: true, joe: true, ann: false} {
		if said, err := shell(who, "cat ../../../.rejected"); err != nil || strings.Contains(said, "/vms/100, VM.Config.CPU") != sees {
			t.Errorf("%d is told: %v\n%s", who, err, said)
		}
	}
	if _, err := os.Stat(d.tree.Path("nodes/n1/qemu-server/300.conf")); !errors.Is(err, fs.ErrNotExist) {
		t.Error(err)
	}
}
