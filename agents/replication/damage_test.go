package replication

import (
	"os"
	"strings"
	"testing"

	"etcpve/agents/kit/guests/replica"
)

func TestATakeoverAfterDamageToTheListOfJournals(t *testing.T) {
	damage := func(c *cluster) {
		for _, name := range []string{pendingFile, undoFile} {
			c.must(os.WriteFile(c.keeper().store().Path(name), nil, 0o600))
		}
		c.putGuest("n2", "scsi0: "+disk0+"\n")
	}
	t.Run("before the commit", func(t *testing.T) {
		c := newCluster(t)
		c.run('a', disk0)
		c.send('b', disk0)
		damage(c)
		c.must(c.keeper().takeOver(t.Context(), false))
		if got := c.letters(disk0); got != "a" {
			t.Errorf("the disk holds %q, want the committed state a", got)
		}
	})
	t.Run("after the commit", func(t *testing.T) {
		c := newCluster(t)
		c.run('a', disk0)
		s, next := c.send('b', disk0)
		c.must(s.seal(t.Context(), next.State))
		c.change(func(r *replica.Record) { r.Copies["n2"] = next })
		damage(c)
		if err := c.keeper().takeOver(t.Context(), false); err == nil || !strings.Contains(err.Error(), "no complete copy") {
			t.Errorf("got %v, want the copy refused: its journal is not applied", err)
		}
		c.putGuest("n1", "scsi0: "+disk0+"\n")
		c.run('c', disk0)
		if got := c.letters(disk0); got != "c" || !c.record().Copies["n2"].IsComplete() {
			t.Errorf("after the next run the disk holds %q, want a complete copy with c", got)
		}
	})
}
