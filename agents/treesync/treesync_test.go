package treesync

import (
	"io/fs"
	"maps"
	"reflect"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
)

const (
	vm      = "nodes/n1/qemu-server/100.conf"
	movedVM = "nodes/n2/qemu-server/100.conf"
	ct      = "nodes/n1/lxc/200.conf"

	vmSource = "memory: 512\nname: web\nnet0: virtio,bridge=vmbr0\nscsi0: local:8\n"
	vmLive   = `cipassword: $5$hash
lock: backup
memory: 512
meta: ctime=1
name: web
net0: virtio=BC:24:11:00:00:01,bridge=vmbr0
parent: before
scsi0: local:100/vm-100-disk-0.raw,size=8G
smbios1: uuid=5b1f3e0a-7d52-4c6e-9a55-0c5f1f6c2a11
unused0: local:100/vm-100-disk-1.raw
vmgenid: 6c2f3e0a-7d52-4c6e-9a55-0c5f1f6c2a12

[before]
memory: 256
snaptime: 1
`
)

type texts = map[string]string

func treeOf(files texts) fstest.MapFS {
	tree := fstest.MapFS{}
	for path, content := range files {
		tree[path] = &fstest.MapFile{Data: []byte(content)}
	}
	return tree
}

func filesOf(files texts) Files {
	if files == nil {
		return nil
	}
	all := Files{}
	for path, content := range files {
		all[path] = []byte(content)
	}
	return all
}

func describe(changes []Change) texts {
	all := texts{}
	for path, content := range Batch(changes) {
		if all[path] = string(content); content == nil {
			all[path] = "removed"
		}
	}
	for _, c := range changes {
		if c.Conflicts != nil {
			all[c.Path] += "conflict"
		}
	}
	return all
}

func edit(content string, pairs ...string) string {
	return strings.NewReplacer(pairs...).Replace(content)
}

func TestChanges(t *testing.T) {
	const realm = "openid: sso\n\tissuer-url https://sso.example\n\tclient-id pve\n"
	const storages = "dir: sa\n\tpath /a\n\ndir: sb\n\tpath /b\n\ndir: sc\n\tpath /c\n"
	pending := edit(vmLive, "\n[before]", "\n[PENDING]\nmemory: 1024\n\n[before]")
	for name, c := range map[string]struct {
		tree, base, source, want texts
		prune                    bool
	}{
		"what agents fill in is no difference": {tree: texts{movedVM: vmLive}, source: texts{vm: vmSource}},
		"a change keeps it, on the guest's node": {
			tree: texts{movedVM: vmLive}, source: texts{vm: edit(vmSource, "512", "1024", "vmbr0", "vmbr1", "local:8", "local:16")},
			want: texts{movedVM: edit(vmLive, "512", "1024", "vmbr0", "vmbr1", "8G", "16G")},
		},
		"a volume does not shrink": {tree: texts{vm: vmLive}, source: texts{vm: edit(vmSource, "local:8", "local:100/vm-100-disk-0.raw,size=4G")}},
		"a disk that returns gets its volume back": {
			tree:   texts{vm: vmLive, "priv/inventory/100": `{"made":{"scsi1 local":"local:100/vm-100-disk-1.raw"},"volumes":{"local:100/vm-100-disk-1.raw":{"bytes":1073741824}}}`},
			source: texts{vm: vmSource + "scsi1: local:1\n"},
			want:   texts{vm: edit(vmLive, "unused0: local:100/vm-100-disk-1.raw\n", "", "smbios1", "scsi1: local:100/vm-100-disk-1.raw,size=1G\nsmbios1")},
		},
		"a volume that was moved to another storage is followed": {
			tree:   texts{vm: edit(vmLive, "scsi0: local:", "scsi0: nas:"), "priv/inventory/100": `{"made":{"scsi0 local":"nas:100/vm-100-disk-0.raw"}}`},
			source: texts{vm: edit(vmSource, "local:8", "local:100/vm-100-disk-0.raw")},
		},
		"a container from a template": {
			tree: texts{
				ct:                   "arch: amd64\nfeatures: nesting=1\nnet0: name=eth0,bridge=vmbr0,hwaddr=BC:24:11:00:00:02,type=veth\nostype: debian\nrootfs: local:200/vm-200-disk-0.raw,size=2G\n",
				"priv/inventory/200": `{"system":{"source":"ostemplate: local:vztmpl/d.tar.zst","disks":["rootfs"],"settings":"features: nesting=1\n"}}`,
			},
			source: texts{ct: "net0: name=eth0,bridge=vmbr0\nostemplate: local:vztmpl/d.tar.zst\nrootfs: local:2\n"},
		},
		"a pending value counts":        {tree: texts{vm: pending}, source: texts{vm: edit(vmSource, "512", "1024")}},
		"a pending value is taken back": {tree: texts{vm: pending}, source: texts{vm: vmSource}, want: texts{vm: vmLive}},
		"a new guest has no lock":       {source: texts{vm: "lock: backup\n" + vmSource}, want: texts{vm: vmSource}},
		"secrets and state stay out":    {source: texts{"priv/token.cfg": "", "corosync.conf": "", "gitops.cfg": "", "nodes/n1/tasks/x": ""}},
		"a missing secret is no difference": {
			tree: texts{"domains.cfg": realm + "\tclient-key s3\n"}, source: texts{"domains.cfg": realm},
		},
		"a change keeps secrets": {
			tree:   texts{"domains.cfg": realm + "\tclient-key s3\n", "datacenter.cfg": "http_proxy: http://u:p@proxy\n"},
			source: texts{"domains.cfg": realm + "\tcomment x\n", "datacenter.cfg": "keyboard: de\n"},
			want:   texts{"domains.cfg": realm + "\tcomment x\n\tclient-key s3\n", "datacenter.cfg": "http_proxy: http://u:p@proxy\nkeyboard: de\n"},
		},
		"only files of the base are removed": {
			tree: texts{movedVM: vmLive, ct: "", "storage.cfg": storages}, base: texts{vm: vmSource}, source: texts{}, want: texts{movedVM: "removed"},
		},
		"pruning keeps power files of guests that stay": {
			tree:   texts{vm: vmLive, ct: "", "power/100": "running\n", "power/200": "stopped\n", "corosync.conf": "", "priv/shadow.cfg": ""},
			source: texts{vm: vmSource}, prune: true, want: texts{ct: "removed", "power/200": "removed"},
		},
		"the source moves a guest": {
			tree: texts{vm: vmLive}, base: texts{vm: vmSource}, source: texts{movedVM: vmSource}, want: texts{vm: "removed", movedVM: vmLive},
		},
		"local edits of other lines stay": {
			tree:   texts{vm: edit(vmLive, "web", "www"), "storage.cfg": edit(storages, "/a", "/x")},
			base:   texts{vm: vmSource, "storage.cfg": storages},
			source: texts{vm: edit(vmSource, "512", "64"), "storage.cfg": edit(storages, "/c", "/z")},
			want:   texts{vm: edit(vmLive, "web", "www", "512", "64"), "storage.cfg": edit(storages, "/a", "/x", "/c", "/z")},
		},
		"a disk's line is merged by option": {
			tree: texts{vm: edit(vmLive, "scsi0: local:100/vm-100-disk-0.raw", "scsi0: nas:100/vm-100-disk-7.raw,backup=0")},
			base: texts{vm: edit(vmSource, "local:8", "local:100/vm-100-disk-1.raw,size=8G")}, source: texts{vm: edit(vmSource, "local:8", "local:100/vm-100-disk-1.raw,discard=on,size=8G")},
			want: texts{vm: edit(vmLive, "scsi0: local:100/vm-100-disk-0.raw", "scsi0: nas:100/vm-100-disk-7.raw,backup=0,discard=on")},
		},
		"a new file keeps the objects of the tree": {
			tree: texts{"ha/resources.cfg": "vm: 205\n"}, base: texts{"storage.cfg": storages}, source: texts{"storage.cfg": storages, "ha/resources.cfg": "vm: 203\n"},
			want: texts{"ha/resources.cfg": "vm: 205\n\nvm: 203\n"},
		},
		"a removed file keeps them too": {
			tree: texts{"storage.cfg": storages}, base: texts{"storage.cfg": "dir: sa\n\tpath /a\n\ndir: sb\n\tpath /b\n"}, source: texts{},
			want: texts{"storage.cfg": "dir: sc\n\tpath /c\n"},
		},
		"and so do new and removed rules and options": {
			tree:   texts{"firewall/cluster.fw": "[RULES]\nIN DROP\n", "datacenter.cfg": "keyboard: de\nlanguage: fr\n"},
			base:   texts{"datacenter.cfg": "keyboard: de\n"},
			source: texts{"firewall/cluster.fw": "[RULES]\nOUT DROP\n"},
			want:   texts{"firewall/cluster.fw": "[RULES]\nIN DROP\nOUT DROP\n", "datacenter.cfg": "language: fr\n"},
		},
		"a new option attaches no removed disk": {
			tree: texts{vm: "name: web\n"}, base: texts{vm: "name: web\nscsi0: local:8\n"}, source: texts{vm: "name: web\nscsi0: local:8,discard=on\n"},
			want: texts{vm: "name: web\nconflict"},
		},
		"the source wins a conflict": {
			tree:   texts{vm: edit(vmLive, "512", "32"), "storage.cfg": edit(storages, "/a", "/x")},
			base:   texts{vm: vmSource, "storage.cfg": storages},
			source: texts{vm: edit(vmSource, "512", "64"), "storage.cfg": edit(storages, "/a", "/z")},
			want:   texts{vm: edit(vmLive, "512", "64") + "conflict", "storage.cfg": edit(storages, "/a", "/z") + "conflict"},
		},
	} {
		changes, err := Changes(treeOf(c.tree), filesOf(c.source), Options{Base: filesOf(c.base), Prune: c.prune})
		if got := describe(changes); err != nil || !maps.Equal(got, c.want) {
			t.Errorf("%s:\ngot  %q, %v\nwant %q", name, got, err, c.want)
		}
	}
}

func TestBadSourcesAreRefused(t *testing.T) {
	for want, source := range map[string]texts{
		vm + ":1":                     {vm: "memory: lots\n"},
		"VMID 100 is also used by":    {vm: "", movedVM: ""},
		"VMID 200 is used by nodes/n": {"nodes/n1/qemu-server/200.conf": ""},
	} {
		if _, err := Changes(treeOf(texts{ct: ""}), filesOf(source), Options{}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
	for _, path := range []string{"storage.cfg", "nodes"} {
		if _, _, err := Read(fstest.MapFS{path: {Mode: fs.ModeSymlink, Data: []byte("elsewhere")}}); err == nil {
			t.Errorf("the symbolic link %s was accepted", path)
		}
	}
}

func TestAnExportHasNoSecretsOrStateAndChangesNothing(t *testing.T) {
	tree := treeOf(texts{
		vm: vmLive, "domains.cfg": "openid: sso\n\tissuer-url https://sso.example\n\tclient-key s3\n\tclient-id pve\n",
		"priv/shadow.cfg": "x", "corosync.conf": "x", "nodes/n1/pve-ssl.key": "x", ".version": "x", "ha/manager_status": "x",
	})
	files, err := Export(tree)
	main, _, _ := strings.Cut(vmLive, "\n[")
	want := filesOf(texts{
		vm:            edit(main, "cipassword: $5$hash\nlock: backup\n", "", "parent: before\n", "", "unused0: local:100/vm-100-disk-1.raw\n", ""),
		"domains.cfg": "openid: sso\n\tissuer-url https://sso.example\n\tclient-id pve\n",
	})
	if err != nil || !reflect.DeepEqual(files, want) {
		t.Fatalf("got %q, %v\nwant %q", files, err, want)
	}
	changes, err := Changes(tree, files, Options{Prune: true})
	local, err2 := LocalChanges(tree, files)
	if changes != nil || local != nil || err != nil || err2 != nil {
		t.Errorf("got %q and %q, %v, %v; want no changes", describe(changes), describe(local), err, err2)
	}
	if changes, err := Changes(tree, files, Options{Base: Files{}}); changes != nil || err != nil {
		t.Errorf("with an empty base: got %q, %v; want no changes", describe(changes), err)
	}
	_, ignored, _ := Read(tree)
	if want := []string{"corosync.conf", "ha/manager_status", "nodes/n1/pve-ssl.key", "priv"}; !slices.Equal(ignored, want) {
		t.Errorf("ignored: got %q, want %q", ignored, want)
	}
}

func TestLocalChangesTouchOnlyTheEditedLines(t *testing.T) {
	tree := treeOf(texts{movedVM: edit(vmLive, "512", "64"), ct: "lock: backup\nmemory: 32\n", "power/200": "running\n"})
	changes, err := LocalChanges(tree, filesOf(texts{vm: vmSource, "storage.cfg": ""}))
	want := texts{vm: edit(vmSource, "512", "64"), ct: "memory: 32\n", "storage.cfg": "removed"}
	if got := describe(changes); err != nil || !maps.Equal(got, want) {
		t.Errorf("got %q, %v\nwant %q", got, err, want)
	}
}
