package methods

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"etcpve/agents/rest/resttest"
)

func TestPreviewsSayWhatTasksWouldDo(t *testing.T) {
	n := newNode(t)
	const disk = "local:102/vm-102-disk-0.raw"
	n.Put("nodes/n1/qemu-server/102.conf", "unused0: "+disk+"\n")
	n.Put("nodes/n1/qemu-server/103.conf", "protection: 1\n")
	n.Put("user.cfg", n.Read("user.cfg")+"pool:web::102::\n")
	says := func(vmid, query string, parts ...string) {
		t.Helper()
		_, body := n.Ask("GET", "/api2/json/etcpve/nodes/n1/qemu/"+vmid+"/preview?"+query, resttest.Root, nil)
		for _, part := range parts {
			if absent, isAbsent := strings.CutPrefix(part, "!"); strings.Contains(body, absent) == isAbsent {
				t.Errorf("%s of %s: got %s, want %s", query, vmid, body, part)
			}
		}
	}
	says("100", "action=template", "if VM has snapshots")
	says("100", "action=resize&disk=scsi0", `"removed":[]`, "!obstacle")
	says("100", "action=linked-clone", "linked clone feature")
	says("101", "action=destroy", "is running")
	says("101", "action=enroll-efi-keys", "shut it down first")
	says("102", "action=enroll-efi-keys", "has no EFI disk")
	says("103", "action=destroy", `"protected":1`)
	says("102", "action=destroy&trash=1", `"removed":["`+disk, `"trash-days":7,"trash-optional":1`, "pool 'web'", "!obstacle")
	says("102", "action=delete-disk&disk=unused0", `"removed":["`+disk, `"trash-days":0`, "!obstacle")

	n.Put("datacenter.cfg", "trash-days: 0\n")
	says("102", "action=destroy&trash=1", `"trash-days":0,"trash-optional":0`)
	n.Put("datacenter.cfg", "trash-days: 3\n")
	says("102", "action=delete-disk&disk=unused0", `"trash-days":3`)
	n.Put(".status/nodes/n1/qemu-server/102.conf", "state: pending\ncurrent: sata0: "+disk+",size=1M\npending: sata0: needs restart\n")
	says("102", "action=delete-disk&disk=unused0", "still runs with this disk as sata0")
}

func TestPreviewsKnowATemplateAndItsCloneInTheTrash(t *testing.T) {
	n := newNode(t)
	for _, step := range [][2]string{
		{"POST n1/qemu vmid=110&scsi0=local:0.001,format=qcow2", "qmcreate"}, {"POST n1/qemu/110/template", "qmtemplate"},
		{"POST n1/qemu/110/clone newid=111", "qmclone"}, {"DELETE n1/qemu/111 trash=1", "qmdestroy"},
	} {
		if status := n.done(step[0], step[1]); status != "OK" {
			t.Fatalf("%s: %s", step[0], status)
		}
	}
	defer func() { // the base is immutable, so only its storage can remove it
		n.Must(os.RemoveAll(filepath.Join(n.local, "images/111")))
		n.done("DELETE n1/qemu/110", "qmdestroy")
	}()
	for action, want := range map[string]string{"destroy": `"clones":[{"trash":1,"vmid":111}]`, "renumber": "base image of a template"} {
		if _, body := n.Ask("GET", "/api2/json/etcpve/nodes/n1/qemu/110/preview?action="+action, resttest.Root, nil); !strings.Contains(body, want) {
			t.Errorf("%s: got %s, want %s", action, body, want)
		}
	}
}

func TestTheStatusHasTheMemoryInEffect(t *testing.T) {
	n := newNode(t)
	n.Put("nodes/n1/qemu-server/101.conf", "memory: 96\n")
	n.Put(".status/nodes/n1/qemu-server/101.conf", "state: pending\ncurrent: memory: 64\npending: memory: needs restart\n")
	if _, body := n.ask("GET n1/qemu/101/status/current", resttest.Root); !strings.Contains(body, `"maxmem":67108864`) {
		t.Errorf("got %s, want 64 MiB", body)
	}
}
