package methods

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"etcpve/agents/kit/host/hosttest"
	"etcpve/agents/kit/method"
	"etcpve/agents/kit/task"
	"etcpve/agents/rest/resttest"
)

// A scripted node has a transcript for a machine, and notes what is done to storages.
type scripted struct {
	*resttest.Server
	tasks   map[string]task.Handler
	changes []string
}

func script(t *testing.T, transcript string, storages ...method.Record) *scripted {
	tree, n := resttest.NewTree(t), &scripted{}
	o := Options{Tree: tree.Mount, Node: "n1", Etc: etcWith(t, map[string]string{"proc/meminfo": "MemTotal: 1 kB"}), Run: hosttest.New(t, transcript), Use: func(_ context.Context, verb, path string, c *method.Call) (any, error) {
		if verb != "GET" {
			n.changes = append(n.changes, fmt.Sprint(verb, " ", path, " ", c.Values))
		}
		return storages, nil
	}}
	n.Server, n.tasks = tree.Serve(Table(o)), Tasks(o)
	return n
}

// do runs a task about the pool "tank", and compares its error or else its changes.
func (n *scripted) do(t *testing.T, kind string, params map[string]string, want string) {
	t.Helper()
	n.changes = nil
	if err := n.tasks[kind](t.Context(), task.Request{ID: "tank", Params: params}, &task.Log{}); err != nil {
		n.changes = append(n.changes, err.Error())
	}
	if got := strings.Join(n.changes, "; "); got != want {
		t.Errorf("%s: %s, want %s", kind, got, want)
	}
}

const (
	lsblk     = "\n$ lsblk --json --bytes --output NAME,PATH,TYPE,MODEL,SERIAL,VENDOR,WWN,TRAN,FSTYPE,PTTYPE,PARTTYPENAME,PARTLABEL,SIZE,ROTA,MOUNTPOINTS\n"
	emptyDisk = lsblk + `> {"blockdevices":[{"path":"/dev/sdzz","type":"disk","size":9,"pttype":"gpt"}]}` +
		"\n$ sfdisk --dump /dev/sdzz\n> label: gpt\n$ wipefs --all /dev/sdzz\n"
)

func TestThinPoolsAreMadeAndRemoved(t *testing.T) {
	lvs := func(volumes string) string {
		return `$ lvs --reportformat json --units b --nosuffix --options lv_name,vg_name,lv_size,lv_metadata_size,data_percent,metadata_percent,thin_count --select segtype=thin-pool
		> {"report":[{"lv":[{"lv_name":"tank","vg_name":"tank","lv_size":"4000","lv_metadata_size":"200","data_percent":"12.50","metadata_percent":"10.00","thin_count":"` + volumes + "\"}]}]}\n"
	}
	const create = lsblk + `> {"blockdevices":[{"path":"/dev/sdzz","type":"disk","size":8796093022208,"pttype":"gpt"}]}` +
		emptyDisk + "$ vgcreate tank /dev/sdzz\n$ lvcreate --yes --type thin-pool --extents 99%FREE --poolmetadatasize 16192m --name tank tank\n"
	const dissolve = `$ pvs --reportformat json --units b --nosuffix --options vg_name,vg_size,vg_free,lv_count,pv_name,pv_size,pv_free
		> {"report":[{"pv":[{"vg_name":"tank","lv_count":"0","pv_name":"/dev/sdzz"}]}]}
		$ vgremove tank
		$ pvremove /dev/sdzz`
	n := script(t, create+"= 3\n"+dissolve+create+lvs("2")+lvs("2")+lvs("0")+"$ lvremove --yes tank/tank\n"+dissolve,
		method.Record{"storage": "tank", "vgname": "tank", "thinpool": "tank", "nodes": "n1"}, method.Record{"storage": "other", "vgname": "tank", "thinpool": "other", "nodes": "n1"})
	params := map[string]string{"device": "/dev/sdzz", "add_storage": "1", "volume-group": "tank", "cleanup-config": "1", "cleanup-disks": "1"}
	n.do(t, thinCreateTask, params, "lvcreate: exit status 3")
	n.do(t, thinCreateTask, params, "POST /storage map[content:rootdir,images nodes:n1 storage:tank thinpool:tank type:lvmthin vgname:tank]")
	n.Want([][3]string{{"GET /nodes/n1/disks/lvmthin", `[{"lv":"tank","lv_size":4000,"metadata_size":200,"metadata_used":20,"used":500,"vg":"tank"}]`, ""}})
	n.do(t, thinRemoveTask, params, "thin pool 'tank/tank' still has 2 volumes")
	n.do(t, thinRemoveTask, params, "DELETE /storage/tank map[]")
}

func TestZpoolsAreMadeAndRemoved(t *testing.T) {
	const used = lsblk + `> {"blockdevices":[{"path":"/dev/sdzz","type":"disk","size":9,"pttype":"gpt","children":[
		> {"path":"/dev/sdzz1","type":"part","fstype":"zfs_member","partlabel":"zfs-5c1f"},{"path":"/dev/sdzz9","type":"part","pttype":"gpt","parttypename":"Solaris reserved 1"}]}]}`
	n := script(t, emptyDisk+`$ zpool create -o ashift=12 -O compression=lz4 tank /dev/sdzz`+used+`
		$ zfs list -Hr -o name tank
		> tank
		> tank/vm-100-disk-0
		$ zfs list -Hr -o name tank
		> tank
		$ zpool list -HPLv tank
		> tank	9.50G	110K	9.50G	-	-	0%	0%	1.00x	ONLINE	-
		> 	/dev/sdzz1	9.99G	110K	9.50G	-	-	0%	0.00%	-	ONLINE
		$ zpool destroy tank`+used+used+`
		$ wipefs --all /dev/sdzz1 /dev/sdzz9 /dev/sdzz
		$ blockdev --rereadpt /dev/sdzz`, method.Record{"storage": "tank", "pool": "tank", "nodes": "n1,n2"})
	params := map[string]string{"devices": "/dev/sdzz", "raidlevel": "single", "compression": "lz4", "add_storage": "1", "cleanup-config": "1", "cleanup-disks": "1"}
	n.do(t, zpoolCreateTask, params, "POST /storage map[content:rootdir,images nodes:n1 pool:tank storage:tank type:zfspool]")
	n.do(t, zpoolCreateTask, params, "disk '/dev/sdzz' is already in use (partitions)")
	n.do(t, zpoolRemoveTask, params, "pool 'tank' still has 1 datasets")
	n.do(t, zpoolRemoveTask, params, "PUT /storage/tank map[nodes:n2]")
}

func TestZpoolsShowTheirState(t *testing.T) {
	script(t, `$ zpool list -Hp -o name,size,alloc,free,frag,dedup,health
		> tank	10200547328	112640	10200434688	-	1.25	DEGRADED
		$ zpool status -Pp tank
		>   pool: tank
		>  state: DEGRADED
		> status: One or more devices
		> 	are faulted.
		> config:
		>
		> 	NAME         STATE     READ WRITE CKSUM
		> 	tank         DEGRADED     0     0     0
		> 	  /dev/sdb1  FAULTED      3     2     1  too many errors
		> 	spares
		> 	  /dev/sdc1  INUSE     currently in use
		>
		> errors: No known data errors`).Want([][3]string{
		{"GET /nodes/n1/disks/zfs", `[{"alloc":112640,"dedup":1.25,"frag":0,"free":10200434688,"health":"DEGRADED","name":"tank","size":10200547328}]`, ""},
		{"GET /nodes/n1/disks/zfs/tank", `{"children":[{"children":[{"cksum":1,"leaf":1,"msg":"too many errors","name":"/dev/sdb1","read":3,"state":"FAULTED","write":2}],` +
			`"cksum":0,"leaf":0,"msg":"","name":"tank","read":0,"state":"DEGRADED","write":0},` +
			`{"children":[{"leaf":1,"msg":"currently in use","name":"/dev/sdc1","state":"INUSE"}],"leaf":0,"msg":"","name":"spares"}],` +
			`"errors":"No known data errors","leaf":0,"name":"tank","state":"DEGRADED","status":"One or more devices are faulted."}`, ""},
	})
}

func TestDisksAreArrangedByRAIDLevel(t *testing.T) {
	for _, c := range [][4]string{
		{"raid10", "", "a b c d", "[mirror a b mirror c d] <nil>"},
		{"raid10", "", "a b c d e", "[] raid10 needs an even number of disks"},
		{"raidz2", "", "a b c", "[] raidz2 needs at least 4 disks"},
		{"single", "", "a b", "[] the RAID level 'single' requires exactly one disk"},
		{"draid", "data=2,spares=1", "a b c d", "[draid:2d:1s a b c d] <nil>"},
		{"mirror", "data=2,spares=1", "a b", "[] the RAID level mirror does not accept draid-config"},
	} {
		if got := fmt.Sprint(vdevs(map[string]string{"raidlevel": c[0], "draid-config": c[1]}, strings.Fields(c[2]))); got != c[3] {
			t.Errorf("%v: %s", c, got)
		}
	}
}
