package files

import (
	"errors"
	"net/http"
	"os"
	"strings"
	"testing"

	"etcpve/agents/kit/method"
	"etcpve/agents/treesync"
	"etcpve/cfs/layout/pvefs"
)

func TestApplyAndUndoTakeNoGuestFromAnOfflineNode(t *testing.T) {
	d := domain{Options{Tree: pvefs.At(t.TempDir())}}
	const members = `{"nodename":"n1","cluster":{"name":"c","quorate":1},"nodelist":{"n1":{"online":1},"n2":{"online":0}}}`
	if err := os.WriteFile(d.Tree.Path(".members"), []byte(members), 0o600); err != nil {
		t.Fatal(err)
	}
	config := []byte("memory: 32\n")
	move := treesync.Change{From: "nodes/n2/qemu-server/100.conf", Path: "nodes/n1/qemu-server/100.conf", Old: config, New: config}
	_, err := d.commit(t.Context(), &method.Call{Caller: method.Administrator, Rights: method.All{}}, []treesync.Change{move}, "")
	if r, ok := errors.AsType[*method.Refusal](err); !ok || r.Status != http.StatusConflict || !strings.Contains(r.Text, "node n2, which is offline") {
		t.Errorf("got %v, want a conflict that names the offline node", err)
	}
}
