package migrate

import (
	"regexp"
	"testing"

	"etcpve/agents/qemu/verbs"
)

func TestAnEFIDiskWithoutOVMFIsCopiedLikeAnUnusedDisk(t *testing.T) {
	c := newCluster(t)
	volume := c.volume("local", "raw", "variables")
	c.vm("efidisk0: " + volume)
	c.do(1, verbs.Start)
	log, err := c.task(1, Migrate, "target", "n2", "online", "1", "with-local-disks", "1")
	if err != nil || !regexp.MustCompile(` - downtime \d+ ms\n`).MatchString(log) {
		t.Fatalf("got %v, want a migration whose log has the downtime:\n%s", err, log)
	}
	c.here(2, "efidisk0: "+volume)
	c.holds(2, volume, "variables")
}
