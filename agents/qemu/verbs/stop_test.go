package verbs

import (
	"os"
	"testing"

	"etcpve/agents/guest/power"
)

func TestStopEndsAStartThatIsUnderWay(t *testing.T) {
	n := newNode(t)
	dir := t.TempDir()
	n.must(os.Mkdir(dir+"/snippets", 0o755))
	storages, err := n.Files.Read(t.Context(), "storage.cfg")
	n.must(err)
	n.must(n.Write(t.Context(), "storage.cfg", string(storages)+"\ndir: hooks\n\tpath "+dir+"\n\tcontent snippets\n"))
	// The start goes on as soon as the stop has written the power file.
	hook := "#!/bin/sh\n[ $2 = pre-start ] || exit 0\ntouch " + dir + "/begun\nuntil grep -q stopped " + n.Tree.Path("power/100") + "; do sleep 0.01; done\n"
	n.must(os.WriteFile(dir+"/snippets/hook", []byte(hook), 0o755))
	n.do(Create, 100, blank("hookscript", "hooks:snippets/hook")...)
	n.must(n.Power(t.Context(), 100, power.Running))
	n.until("the start has begun", func() bool { _, err := os.Stat(dir + "/begun"); return err == nil })
	n.do(Stop, 100)
	unlock, err := n.Lock(t.Context(), 100) // which the agent has until the start has ended
	n.must(err)
	defer unlock()
	if running, err := n.Running(t.Context(), 100); running || err != nil {
		t.Errorf("got running %t, %v after the stop; want a stopped VM", running, err)
	}
}
