package create

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"etcpve/agents/storage/storagetest"
)

func TestARestoreThatDoesNotFitIsRefusedOrDeletesFirst(t *testing.T) {
	dir := storagetest.Ext4(t, 32)
	s := newScene(t)
	storagetest.Sh(t, `printf '\ndir: tight\n\tpath %s\n\tcontent rootdir\n' >>'%s/storage.cfg'`, dir, s.At.Tree.Dir())
	if err := s.ask("105", map[string]string{"ostemplate": s.template, "rootfs": "tight:0", "mp0": "tight:0,mp=/media,backup=1"}); err != nil {
		t.Fatal(err)
	}
	before, root, backup := s.config("105"), dir+"/images/105/subvol-105-disk-0.subvol", filepath.Join(s.store, "backup.tar")
	storagetest.Sh(t, `cd '%s'; head -c 18M /dev/urandom >large; mkdir -p etc/vzdump; : >etc/vzdump/pct.fw; printf %%s '%s' >etc/vzdump/pct.conf
		tar cf '%s' --owner 0 --group 0 ./etc/vzdump/pct.conf ./etc/vzdump/pct.fw --exclude ./etc/vzdump .; head -c 9M '%[3]s' >'%[3]s.cut'; touch newer`, root, before, backup)
	restore := func(more map[string]string) error {
		params := map[string]string{"ostemplate": backup, "restore": "1", "force": "1", "delete-first": "1"}
		maps.Copy(params, more)
		return s.ask("105", params)
	}
	for want, more := range map[string]map[string]string{
		"MiB are needed, and ":                   {"delete-first": "0"},
		"nothing was deleted":                    {"ostemplate": backup + ".cut"},
		"rootfs has 10 MiB, and its files need":  {"rootfs": "local:0.01"},
		"not possible with ignore-unpack-errors": {"ignore-unpack-errors": "1"},
	} {
		err := restore(more)
		if _, gone := os.Stat(root + "/newer"); !strings.Contains(fmt.Sprint(err), want) || gone != nil || s.config("105") != before {
			t.Fatalf("%v: got %v, want %q and no change (%v):\n%s", more, err, want, gone, s.config("105"))
		}
	}
	if err := restore(nil); err != nil {
		t.Fatal(err)
	}
	// The backup has no files of mp0, so its volume stays.
	if now := s.config("105"); !strings.Contains(now, "unused0: tight:105/subvol-105-disk-1.subvol\n") || strings.Contains(now, "unused1") || strings.Contains(now, "lock") {
		t.Errorf("the container is now\n%s", now)
	}
	storagetest.Sh(t, "cd '%s'; test ! -e newer; tar xOf '%s' ./large | cmp - large", root, backup)
}
