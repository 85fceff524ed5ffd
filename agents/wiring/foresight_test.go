package wiring

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"etcpve/agents/rest/resttest"
)

// wantAnswer fails unless the answer to a request has a text.
func (d *desk) wantAnswer(text, who, what string, form ...string) {
	d.Helper()
	if _, body := d.request(who, what, form...); !strings.Contains(body, text) {
		d.Errorf("%s %q:\ngot  %swant %s", what, form, body, text)
	}
}

func TestDependantsAreWhatARemovalTakesAlongOrBreaks(t *testing.T) {
	d := newDesk(t)
	d.write("storage.cfg", "dir: safe\n\tpath /safe\n\tcontent backup,iso\n")
	d.write(example, "ide2: safe:iso/a.iso,media=cdrom\n")
	d.write("nodes/n1/qemu-server/101.conf", "memory: 16\n")
	d.write("jobs.cfg", "vzdump: nightly\n\tcomment All guests\n\tschedule 21:00\n\tall 1\n\tstorage safe\n")
	d.people.Put("ha/resources.cfg", "vm: 100\n\nvm: 101\n")
	d.write("ha/rules.cfg", "node-affinity: alone\n\tresources vm:100\n\tnodes n1\n")
	const list = "GET /etcpve/dependants"
	d.wantAnswer(`{"effect":"breaks","file":"jobs.cfg","key":"storage","owner":"nightly","owner-comment":"All guests","owner-kind":"job"}`, resttest.Root, list, "kind", "storage", "id", "safe")
	d.wantAnswer(`{"data":[{"effect":"breaks","file":"`+example+`","key":"ide2","vmid":100}]}`, resttest.Ann, list, "kind", "storage", "id", "safe")
	d.write("nodes/n1/qemu-server/101.conf", "ide2: local:iso/a.iso,media=cdrom\n")
	d.wantAnswer(`"vmid":101`, resttest.Root, list, "kind", "storage", "id", "local")
	d.wantAnswer(`"effect":"goes","file":"ha/rules.cfg"`, resttest.Root, list, "kind", "ha-resource", "id", "100")
	d.write("ha/rules.cfg", "node-affinity: both\n\tresources vm:100,vm:101\n\tnodes n1\n")
	d.wantAnswer(`"effect":"shrinks","file":"ha/rules.cfg"`, resttest.Root, list, "kind", "ha-resource", "id", "100")
}

func TestAReplicationJobIsCheckedBeforeItExists(t *testing.T) {
	d := newDesk(t)
	d.write("storage.cfg", "dir: local\n\tpath /local\n\tcontent backup\n\ndir: own\n\tpath /own\n\tcontent images\n\tnodes n1\n\n"+
		"dir: spare\n\tpath /spare\n\tcontent images\n\ndir: nas\n\tpath /nas\n\tcontent images,rootdir\n\tshared 1\n")
	d.write(example, "scsi0: own:100/vm-100-disk-0.raw\n")
	d.people.Put("nodes/n2/lxc/101.conf", "rootfs: nas:101/vm-101-disk-0.raw\n")
	root := d.administrator()
	const check = "GET /etcpve/replication-check"
	d.wantAnswer(`{"modes":["async"],"obstacle":"the guest has no volume on a local storage`, root, check, "id", "101-0")
	d.wantAnswer(`{"modes":["async","sync"],"storages":[]}`, root, check, "id", "100-0")
	d.wantAnswer(`"obstacle":"storage 'own' is not available on node 'n2'`, root, check, "id", "100-0", "target", "n2")
	d.wantAnswer(`"obstacle":"storage 'nas' is shared`, root, check, "id", "100-0", "target", "n2", "target-storage", "nas")
	d.wantAnswer(`"obstacle":"storage 'local' does not support`, root, check, "id", "100-0", "target", "n2", "target-storage", "local")
	d.wantAnswer(`{"modes":["async","sync"],"storages":["spare"]}`, root, check, "id", "100-0", "target", "n2", "target-storage", "spare")
	d.succeed(root, "POST /cluster/replication", "id", "100-0", "type", "local", "target", "n2", "target-storage", "spare", "mode", "sync")
	d.wantAnswer(`{"modes":["async"],"obstacle":"replication job for guest '100' to target 'local/n2' already exists"`, root, check, "id", "100-1", "target", "n2")
	d.wantAnswer("Permission check failed", resttest.Ann, check, "id", "101-0")
}

func TestOnlyAuditorsOfTheClusterSimulatePackets(t *testing.T) {
	d := newDesk(t)
	d.write(example, "net0: virtio=BC:24:11:00:00:01,bridge=vmbr0,firewall=1\n")
	const send = "GET /etcpve/nodes/n1/firewall-trace"
	d.wantAnswer(`"action":"ACCEPT"`, resttest.Root, send, "to", "vm100", "dport", "22")
	d.people.Put("firewall/cluster.fw", "[OPTIONS]\nenable: 1\n")
	d.write("firewall/100.fw", "[OPTIONS]\nenable: 1\n\n[RULES]\nIN HTTPS(ACCEPT)\n")
	d.wantAnswer(`"action":"ACCEPT"`, resttest.Root, send, "to", "vm100", "dport", "443")
	d.wantAnswer(`"action":"DROP"`, resttest.Root, send, "to", "vm100", "dport", "22")
	d.wantAnswer("Permission check failed", resttest.Ann, send, "to", "vm100", "dport", "22")
}

func TestAFilterOfTheHistoryHidesNoMessage(t *testing.T) {
	d := newDesk(t)
	root := d.administrator()
	d.write(example, "memory: 256\n")
	change := func(message, others string) {
		d.succeed(root, "POST /etcpve/apply", "message", message, "files", fmt.Sprintf(`{%q:"name: %s\n",%s}`, example, message, others))
	}
	change("open", `"firewall/100.fw":"[OPTIONS]\nenable: 0\n"`)
	d.wantAnswer(`"message":"open"`, resttest.Ann, "GET /etcpve/changes", "path", "nodes")
	change("closed", `"datacenter.cfg":"keyboard: de\n"`)
	if body := d.succeed(resttest.Ann, "GET /etcpve/changes", "path", "nodes"); strings.Contains(body, "closed") {
		t.Errorf("she reads the message of a change whose files she may not all read: %s", body)
	}
}

// lastChange returns the newest entry of the history that somebody sees.
func (d *desk) lastChange(who string) (undo string, mayUndo bool) {
	d.Helper()
	var changes []struct {
		ID      int
		MayUndo *int `json:"may-undo"`
	}
	d.get(&changes, who, "GET changes", "limit", "1", "patch", "1")
	return fmt.Sprintf("POST /etcpve/changes/%d/undo", changes[0].ID), changes[0].MayUndo == nil
}

func TestTheHistorySaysWhoMayUndo(t *testing.T) {
	d := newDesk(t)
	root := d.administrator()
	d.write(example, "memory: 256\n")
	d.succeed(root, "PUT /access/acl", "path", "/storage/open", "users", "ann@pve", "roles", "PVEDatastoreUser")
	d.succeed(resttest.Ann, "POST /etcpve/apply", "files", `{"`+example+`":"memory: 512\n"}`)
	if _, mayUndo := d.lastChange(resttest.Ann); !mayUndo {
		t.Error("she is told that she may not undo her own change")
	}
	d.succeed(root, "POST /storage", "storage", "open", "type", "dir", "path", d.dir+"/open", "disable", "1")
	d.succeed(root, "PUT /access/acl", "path", "/storage/local", "users", "ann@pve", "roles", "PVEDatastoreUser")
	d.succeed(root, "PUT /storage/open", "content", "iso")
	undo, mayUndo := d.lastChange(resttest.Ann)
	if mayUndo {
		t.Error("she is offered to undo root's change of a storage")
	}
	d.succeed(root, "POST /storage", "storage", "finance", "type", "dir", "path", d.dir+"/finance", "disable", "1")
	if status, body := d.request(resttest.Ann, undo); status != http.StatusForbidden || strings.Contains(body, "finance") {
		t.Errorf("got %d %s, want 403 without the name of the hidden storage", status, body)
	}
}

func TestAnUndoSaysThatATokenStaysWithoutItsSecret(t *testing.T) {
	d := newDesk(t)
	root := d.administrator()
	d.write("user.cfg", strings.Replace(d.people.Read("user.cfg"), "token:ann@pve!ci:0:0:\n", "", 1))
	undo, _ := d.lastChange(root)
	if body := d.succeed(root, undo); strings.Contains(body, "without its secret") {
		t.Errorf("the undo of an editor's removal warns: %s", body)
	}
	d.await("the return of the secret", func() bool {
		status, _ := d.request(resttest.Ann, "GET /version")
		return status == http.StatusOK
	})
	d.succeed(root, "DELETE /access/users/ann@pve/token/ci")
	undo, _ = d.lastChange(root)
	d.wantAnswer("the token ann@pve!ci comes back without its secret", root, undo, "dry-run", "1")
}

func TestAnUndoSaysThatAUserReturnsWithThePassword(t *testing.T) {
	d := newDesk(t)
	root := d.administrator()
	d.succeed(root, "POST /access/users", "userid", "joe@pve", "password", "open-sesame")
	d.succeed(root, "DELETE /access/users/joe@pve")
	undo, _ := d.lastChange(root)
	d.wantAnswer("the user joe@pve comes back with the former password", root, undo)
	d.await("the return of the password", func() bool { return strings.Contains(d.people.Read("priv/shadow.cfg"), "joe") })
}

func TestWhatCanNeverWorkIsRefusedAtItsField(t *testing.T) {
	d := newDesk(t)
	root := d.administrator()
	d.wantAnswer(`"url":"the URL must begin with http`, root, "POST /cluster/notifications/endpoints/webhook", "name", "chat", "method", "post", "url", "chat.example.com/hook")
	d.wantAnswer(`"until":"this time has passed`, root, "POST /etcpve/alerts/silences", "id", "late", "until", "2020-01-01")
	d.wantAnswer(`"this node has a quorum"`, root, "POST /etcpve/quorum")
	for at, key := range map[string]string{"POST+/etcpve/alerts/silences": "until", "POST+/etcpve/jobs/snapshot": "vmid"} {
		_, body := d.Ask("GET", "/schema?at="+at, root, nil)
		_, rule, _ := strings.Cut(body, `"`+key+`":{`)
		if rule, _, _ = strings.Cut(rule, "}"); rule == "" || strings.Contains(rule, `"optional":1`) {
			t.Errorf("%s: %s has the rule {%s}, want a required one", at, key, rule)
		}
	}
}

func TestAGeneratedKeyIsHandedToItsCreator(t *testing.T) {
	d := newDesk(t)
	var answer struct {
		Config struct {
			Key string `json:"generated-key"`
		}
	}
	d.must(json.Unmarshal([]byte(d.succeed(resttest.Root, "POST /storage", "storage", "safe", "type", "datastore", "path", d.dir+"/safe", "disable", "1", "encryption-key", "autogen")), &struct{ Data any }{&answer}))
	if key := d.people.Read("priv/storage/safe.enc"); key == "" || answer.Config.Key != key {
		t.Errorf("got the key %q, want that of the storage's file", answer.Config.Key)
	}
	if body := d.succeed(resttest.Root, "PUT /storage/safe", "content", "backup"); strings.Contains(body, "generated-key") {
		t.Errorf("a later change reveals the key: %s", body)
	}
}
