package refs

import (
	"fmt"
	"io/fs"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"etcpve/cfs/format"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout/pvefs"
)

const (
	vm100 = "nodes/n1/qemu-server/100.conf"
	ct101 = "nodes/n2/lxc/101.conf"
)

// sample is a tree without broken references. Guest 1000 and node n11 must not be mistaken for 100 and n1.
var sample = map[string]string{
	"corosync.conf": "totem {\n cluster_name: lab\n config_version: 1\n}\nnodelist {\n" +
		" node {\n name: n1\n nodeid: 1\n ring0_addr: 192.0.2.1\n }\n node {\n name: n2\n nodeid: 2\n ring0_addr: 192.0.2.2\n }\n" +
		" node {\n name: n11\n nodeid: 3\n ring0_addr: 192.0.2.3\n }\n}\n",
	vm100: "#scsi9: gone:1\nscsi0: nas:100/vm-100-disk-0.raw,size=1G\nide2: none,media=cdrom\nscsi1: /dev/disk/by-path/pci-0000:00:1f.2\n" +
		"hostpci0: mapping=gpu,pcie=1\ncpu: custom-slow,flags=+aes\nnet0: virtio=BC:24:11:00:00:01,bridge=vmbr0\n\n[s1]\nscsi0: file=nas:100/vm-100-disk-0.raw\n",
	ct101:                            "rootfs: local:101/vm-101-disk-0.raw\nunprivileged: 1\nmp0: /srv,mp=/srv\n",
	"nodes/n1/qemu-server/1000.conf": "protection: 1\nscsi0: local:1000/vm-1000-disk-0.raw\nide2: local:iso/a.iso,media=cdrom\n",
	"power/100":                      "running\n",
	"storage.cfg":                    "dir: nas\n\tpath /mnt/nas\n\tnodes n1,n11\n",
	"mapping/pci.cfg":                "gpu\n\tmap id=8086:1234,node=n1,path=0000:01:00.0\n",
	"virtual-guest/cpu-models.conf":  "cpu-model: slow\n\treported-model kvm64\n",
	"firewall/cluster.fw":            "[ALIASES]\nOffice 192.0.2.0/24\n[IPSET bad]\n198.51.100.1\n[group web]\nIN ACCEPT -source office\n",
	"firewall/100.fw":                "[IPSET own]\nOffice\n[RULES]\nGROUP web\nIN DROP -source +dc/bad -dest +own # bad\nIN ACCEPT -source local_network\n",
	"user.cfg": "user:ann@pve:1:0::::::\ntoken:ann@pve!ci:0:1::\ngroup:ops:ann@pve::\npool:web/a::100,1000:nas:\nrole:Op:VM.Audit:\n" +
		"acl:1:/vms/100:@ops,ann@pve!ci:Op:\nacl:1:/vms/1000:ann@pve,@ops:NoAccess:\nacl:1:/nodes/n1/:ann@pve:Op:\nacl:1:/pool/web:root@pam:Op:\n",
	"priv/shadow.cfg":  "ann:$5$x$y:\n",
	"priv/token.cfg":   "ann@pve!ci 1234\n",
	"ha/resources.cfg": "vm: 100\n\tgroup left\n\nct: 101\n",
	"ha/groups.cfg":    "group: left\n\tnodes n1:2,n2\n",
	"ha/rules.cfg":     "resource-affinity: apart\n\tresources vm:100,ct:101\n\taffinity negative\n\nnode-affinity: only\n\tresources vm:100\n\tnodes n1\n",
	"jobs.cfg": "vzdump: one\n\tschedule daily\n\tvmid 100\n\nvzdump: some\n\tschedule daily\n\tvmid 1000,100,101,100\n\tstorage nas\n\nvzdump: rest\n\texclude 100\n\tschedule daily\n" +
		"\nvzdump: most\n\tall 1\n\texclude 100\n\tschedule weekly\n",
	"vzdump.cron":     "PATH=/bin\n0 1 * * * root vzdump 100 101 --bwlimit 100 --storage local\n",
	"replication.cfg": "local: 100-0\n\ttarget n2\n\nlocal: 1000-0\n\ttarget n11\n",
}

func mapFS(files map[string]string) fstest.MapFS {
	tree := fstest.MapFS{}
	for path, text := range files {
		tree[path] = &fstest.MapFile{Data: []byte(text)}
	}
	return tree
}

func sameLines(t *testing.T, got []string, want ...string) {
	t.Helper()
	if !slices.Equal(got, want) {
		t.Errorf("got:\n%s\nwant:\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}

func TestTheSampleIsWhole(t *testing.T) {
	v := view.New(mapFS(sample))
	for path, text := range sample {
		if refused, _ := format.Check(path, []byte(text)); refused != nil {
			t.Errorf("%s is refused: %v", path, refused)
		}
		f, _ := format.FileOf(path)
		contents := format.Scan(path, text)
		for _, r := range contents.Refers {
			mayBeBridge := r.To.Kind == format.VNet && r.Need == format.Unchecked
			if ok, err := Exists(v, r.To); !ok && !mayBeBridge || err != nil || !slices.Contains(f.Refers, r.To.Kind) {
				t.Errorf("%s:%d: %s exists: %v, %v; the table lists %v", path, r.Line, r.To, ok, err, f.Refers)
			}
		}
		for _, d := range contents.Defines {
			if !slices.Contains(f.Defines, d.Kind) {
				t.Errorf("%s defines %s; the table lists %v", path, d.Object, f.Defines)
			}
		}
	}
}

func TestWhoRefersToAnObject(t *testing.T) {
	for o, want := range map[format.Object]string{
		format.GuestObject(100): "power/100:0: user.cfg:4:pool user.cfg:6:acl firewall/100.fw:0: ha/resources.cfg:1:vm ha/rules.cfg:2:resources ha/rules.cfg:6:resources " +
			"jobs.cfg:3:vmid jobs.cfg:7:vmid jobs.cfg:7:vmid jobs.cfg:11:exclude jobs.cfg:16:exclude vzdump.cron:2:vmid replication.cfg:1:local",
		{Kind: format.Storage, ID: "nas"}:                      vm100 + ":2:scsi0 " + vm100 + ":10:scsi0 user.cfg:4:pool jobs.cfg:8:storage",
		{Kind: format.Volume, ID: "nas:100/vm-100-disk-0.raw"}: vm100 + ":2:scsi0 " + vm100 + ":10:scsi0",
		{Kind: format.Alias, ID: "office"}:                     "firewall/cluster.fw:6:source firewall/100.fw:2:ipset",
		{Kind: format.IPSet, ID: "own"}:                        "",
		{Kind: format.CPUModel, ID: "slow"}:                    vm100 + ":6:cpu",
		{Kind: format.Token, ID: "ann@pve!ci"}:                 "user.cfg:6:acl priv/token.cfg:1:",
	} {
		references, err := To(view.New(mapFS(sample)), o)
		var got []string
		for _, r := range references {
			got = append(got, fmt.Sprintf("%s:%d:%s", r.File, r.Line, r.Key))
		}
		if err != nil || strings.Join(got, " ") != want {
			t.Errorf("%s: got %s, %v; want %s", o, got, err, want)
		}
	}
}

// edited returns the sample with replacements, each a path, an old and a new text. Without an old text the
// file moves to the new path, or is removed.
func edited(t *testing.T, edits ...[3]string) map[string]string {
	t.Helper()
	files := maps.Clone(sample)
	for _, e := range edits {
		path, old, text := e[0], e[1], e[2]
		switch {
		case !strings.Contains(files[path], old):
			t.Fatalf("%s has no %q", path, old)
		case old != "":
			files[path] = strings.ReplaceAll(files[path], old, text)
		default:
			files[text] = files[path]
			delete(files, path)
			delete(files, "")
		}
	}
	return files
}

func TestRemoveAndRenameChangeOnlyTheReferences(t *testing.T) {
	for _, c := range []struct {
		object format.Object
		to     string // "" removes
		want   [][3]string
	}{
		{format.GuestObject(100), "", [][3]string{
			{"vzdump.cron", "100 101", "101"}, {"power/100"}, {"firewall/100.fw"}, {"user.cfg", "100,1000", "1000"}, {"user.cfg", "acl:1:/vms/100:@ops,ann@pve!ci:Op:\n", ""},
			{"ha/resources.cfg", "vm: 100\n\tgroup left\n\n", ""}, {"ha/rules.cfg", "vm:100,", ""}, {"ha/rules.cfg", "node-affinity: only\n\tresources vm:100\n\tnodes n1\n", ""},
			{"jobs.cfg", "vzdump: one\n\tschedule daily\n\tvmid 100\n\n", ""}, {"jobs.cfg", "1000,100,101,100", "1000,101"}, {"jobs.cfg", "all 1\n\texclude 100", "all 1"}, {"jobs.cfg", "exclude 100", "all 1"},
			{"replication.cfg", "local: 100-0\n\ttarget n2\n\n", ""},
		}},
		{format.Object{Kind: format.Storage, ID: "nas"}, "", [][3]string{{"user.cfg", ":nas:", "::"}}},
		{format.Object{Kind: format.User, ID: "ann@pve"}, "", [][3]string{
			{"user.cfg", "token:ann@pve!ci:0:1::\n", ""}, {"user.cfg", "ops:ann@pve:", "ops::"}, {"user.cfg", "ann@pve,@ops", "@ops"},
			{"user.cfg", "acl:1:/nodes/n1/:ann@pve:Op:\n", ""}, {"priv/shadow.cfg", "ann:$5$x$y:\n", ""},
		}},
		{format.GuestObject(100), "2000", [][3]string{
			{"vzdump.cron", "100 101", "2000 101"}, {"power/100", "", "power/2000"}, {"firewall/100.fw", "", "firewall/2000.fw"}, {"user.cfg", "100,", "2000,"}, {"user.cfg", "/100:", "/2000:"},
			{"ha/resources.cfg", "100", "2000"}, {"ha/rules.cfg", "100", "2000"}, {"jobs.cfg", "100\n", "2000\n"}, {"jobs.cfg", ",100,", ",2000,"}, {"replication.cfg", "100-", "2000-"},
		}},
		{format.Object{Kind: format.Node, ID: "n11"}, "far", [][3]string{{"storage.cfg", "n11", "far"}, {"replication.cfg", "n11", "far"}}},
		{format.Object{Kind: format.Alias, ID: "office"}, "hq", [][3]string{{"firewall/cluster.fw", "office", "hq"}, {"firewall/100.fw", "Office", "hq"}}},
		{format.Object{Kind: format.IPSet, ID: "bad"}, "worse", [][3]string{{"firewall/100.fw", "/bad", "/worse"}}},
		{format.Object{Kind: format.SecurityGroup, ID: "web"}, "www", [][3]string{{"firewall/100.fw", "web", "www"}}},
	} {
		t.Run(c.object.String()+" to "+c.to, func(t *testing.T) {
			tree := pvefs.At(t.TempDir())
			if err := os.CopyFS(tree.Dir(), mapFS(sample)); err != nil {
				t.Fatal(err)
			}
			for round := range 2 {
				changed, err := []string(nil), error(nil)
				if c.to == "" {
					changed, err = Remove(t.Context(), tree, c.object)
				} else {
					changed, err = Rename(t.Context(), tree, c.object, c.to)
				}
				if err != nil || (round == 0) != (len(changed) > 0) {
					t.Fatalf("round %d changed %v: %v", round, changed, err)
				}
			}
			want := edited(t, c.want...)
			_ = fs.WalkDir(tree, ".", func(path string, e fs.DirEntry, _ error) error {
				if got, _ := os.ReadFile(tree.Path(path)); !e.IsDir() && string(got) != want[path] {
					t.Errorf("%s: got %q, want %q", path, got, want[path])
				}
				delete(want, path)
				return nil
			})
			sameLines(t, slices.Sorted(maps.Keys(want)))
		})
	}
}

func FuzzRewrite(f *testing.F) {
	for path, text := range sample {
		f.Add(path, text)
		f.Add(path, "\ufeff"+strings.NewReplacer("\n", "\r\n", " ", "\u00a0").Replace(text))
	}
	f.Fuzz(func(t *testing.T, path, text string) {
		for _, r := range format.Scan(path, text).Refers {
			format.Renamed(path, text, r.To, "other")
			after, keep := format.Without(path, text, r.To)
			for _, left := range format.Scan(path, after).ReferencesTo(r.To) {
				if keep && left.OnDelete == format.Remove {
					t.Errorf("%q still has %v", after, left)
				}
			}
		}
	})
}
