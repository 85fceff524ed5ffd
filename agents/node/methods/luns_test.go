package methods

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"

	"etcpve/agents/kit/host"
	"etcpve/agents/kit/host/hosttest"
	"etcpve/agents/kit/method"
	"etcpve/agents/rest/resttest"
)

func TestOnlyAnUnusedLUNTakesAVolumeGroup(t *testing.T) {
	tree := resttest.NewTree(t)
	tree.Put("nodes/n1/qemu-server/100.conf", "scsi0: /dev/disk/by-id/scsi-3600d\n")
	for name, c := range map[string]struct {
		lun              method.Record
		signatures, want string
	}{
		"blank":                   {method.Record{"wwid": "3600a", "usage": "unused"}, "", ""},
		"with a volume group":     {method.Record{"wwid": "3600a", "usage": "lvm"}, "", "already in use (lvm)"},
		"written by another node": {method.Record{"wwid": "3600a", "usage": "unused"}, `{"type": "gpt"}`, "already in use (gpt)"},
		"open":                    {method.Record{"wwid": "3600a", "usage": "unused", "used-by-process": "7 (dd)"}, "", "already in use (7 (dd))"},
		"of a stopped VM":         {method.Record{"wwid": "3600d", "usage": "unused"}, "", "is named in nodes/n1/qemu-server/100.conf"},
	} {
		c.lun["devpath"], c.lun["by-id"] = "/dev/mapper/one", "/dev/disk/by-id/dm-uuid-mpath-one"
		d := domain{Options: Options{Tree: tree.Mount, Node: "n1",
			Run: hosttest.New(t, "$ wipefs --json /dev/mapper/one\n> {\"signatures\": ["+c.signatures+"]}\n"),
			Use: func(context.Context, string, string, *method.Call) (any, error) { return []method.Record{c.lun}, nil },
		}}
		err := d.checkEmpty(t.Context(), groupTask, map[string]string{"device": "/dev/disk/by-id/dm-uuid-mpath-one"})
		if c.want == "" && err != nil || c.want != "" && (err == nil || !strings.Contains(err.Error(), c.want)) {
			t.Errorf("%s: got %v, want %q", name, err, c.want)
		}
	}
}

// lunMachine has one LUN, with these partitions or logical volumes, and the volume group "old" on its first partition.
type lunMachine struct{ children string }

func (m lunMachine) Run(_ context.Context, c host.Command) ([]byte, error) {
	switch {
	case c.Argv[0] == "pvs":
		return []byte(`{"report": [{"pv": [{"vg_name": "old", "pv_name": "/dev/mapper/one-part1"}, {"vg_name": "other", "pv_name": "/dev/sdz"}]}]}`), nil
	case slices.Contains(c.Argv, "/dev/mapper/one"):
		return []byte(`{"blockdevices": [{"name": "one", "path": "/dev/mapper/one", "type": "mpath", "children": [` + m.children + `]}]}`), nil
	}
	return []byte(`{"blockdevices": []}`), nil
}

func TestALUNIsWipedOnlyIfNoNodeUsesIt(t *testing.T) {
	const (
		part   = `{"path": "/dev/mapper/one-part1", "type": "part"}`
		inPart = "[[wipefs --all /dev/mapper/one-part1] [kpartx -d /dev/mapper/one] [wipefs --all /dev/mapper/one]]"
	)
	for name, c := range map[string]struct{ children, file, text, want string }{
		"without partitions":        {"", "", "", "[[wipefs --all /dev/mapper/one]]"},
		"with a partition":          {part, "storage.cfg", "lvm: x\n\tvgname other\n", inPart},
		"mounted":                   {`{"path": "/dev/mapper/one-part1", "type": "part", "mountpoints": ["/srv"]}`, "", "", "is mounted"},
		"with an active volume":     {`{"path": "/dev/mapper/old-data", "type": "lvm"}`, "", "", "in use (/dev/mapper/old-data)"},
		"storage of another node":   {part, "storage.cfg", "lvm: x\n\tvgname old\n\tnodes n2\n", "storage 'x' is on LUN 3600a"},
		"base of a disabled one":    {"", "storage.cfg", "lvm: x\n\tvgname new\n\tbase luns:0.0.0.scsi-3600a\n\tdisable\n", "storage 'x' is on LUN 3600a"},
		"disk of another node's VM": {"", "nodes/n2/qemu-server/100.conf", "scsi0: luns:0.0.0.scsi-3600a\n", "is named in nodes/n2/qemu-server/100.conf"},
	} {
		tree := resttest.NewTree(t)
		if c.file != "" {
			tree.Put(c.file, c.text)
		}
		luns := []method.Record{{"wwid": "3600a", "devpath": "/dev/mapper/one", "by-id": "/dev/disk/by-id/dm-uuid-mpath-3600a"}}
		d := domain{Options: Options{Tree: tree.Mount, Node: "n1", Run: lunMachine{c.children},
			Use: func(context.Context, string, string, *method.Call) (any, error) { return luns, nil },
		}}
		b, err := d.wipeable(t.Context(), "/dev/disk/by-id/dm-uuid-mpath-3600a")
		got := fmt.Sprint(wipeCommands(b))
		if err != nil {
			got = err.Error()
		}
		if !strings.Contains(got, c.want) {
			t.Errorf("%s: got %s, want %s", name, got, c.want)
		}
	}
}
