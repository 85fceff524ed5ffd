package storagetest

import (
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"etcpve/cfs/layout/pvefs"
	"etcpve/fixtures/await"
	"etcpve/fixtures/guardian"
	"etcpve/fixtures/loopback"
)

// oneNodeConf is a cluster with one monitor and one OSD in memory. DIR and ADDRESS are replaced.
const oneNodeConf = `[global]
fsid = 5e1f0c3a-7b52-4a0e-9d55-0c5b1d7e9a10
mon_host = [v2:ADDRESS:3300]
public_addr = ADDRESS
cluster_addr = ADDRESS
auth_cluster_required = none
auth_service_required = none
auth_client_required = none
keyring = /dev/null
run_dir = DIR
admin_socket =
log_file = /dev/null
mon_cluster_log_file = /dev/null
crash_dir = DIR
mon_data = DIR/mon
mgr_data = DIR/mgr
osd_data = DIR/osd
mon_data_avail_crit = 1
mgr_initial_modules =
osd_objectstore = memstore
memstore_device_bytes = 1073741824
osd_pool_default_size = 1
osd_pool_default_pg_autoscale_mode = off
osd_mclock_skip_benchmark = true
osd_crush_chooseleaf_type = 0
rbd_default_order = 20
`

// StartCeph returns a tree whose ceph.conf leads to a new cluster with the pool "vm".
func StartCeph(t *testing.T) (tree pvefs.Tree) {
	if _, err := exec.LookPath("ceph-osd"); err != nil {
		t.Skip(err)
	}
	tree = pvefs.At(t.TempDir())
	conf := strings.NewReplacer("DIR", tree.Dir(), "ADDRESS", loopback.Address(1).String()).Replace(oneNodeConf)
	if err := os.WriteFile(tree.Path("ceph.conf"), []byte(conf), 0o644); err != nil {
		t.Fatal(err)
	}
	t.Setenv("CEPH_CONF", tree.Path("ceph.conf"))
	start := func(program, id string) {
		daemon := exec.CommandContext(t.Context(), program, "-f", "-i", id)
		guardian.StartChild(t, daemon)
		t.Cleanup(func() { _ = daemon.Wait() }) // it is killed
	}
	Sh(t, "cd '%s'; mkdir mon mgr osd; ceph-mon -i a --mkfs", tree.Dir())
	start("ceph-mon", "a")
	Sh(t, "id=$(cat /proc/sys/kernel/random/uuid); ceph osd new $id; ceph-osd -i 0 --mkfs --osd-uuid $id")
	start("ceph-osd", "0")
	start("ceph-mgr", "a")
	Sh(t, "ceph osd pool create vm 1; ceph osd pool set-quota vm max_bytes 40M; rbd pool init vm")
	AwaitCeph(t, "ceph df -f json | jq -e '.pools[] | select(.name == \"vm\") | .stats.max_avail > 0'")
	return tree
}

// AwaitCeph waits until a shell script succeeds.
func AwaitCeph(t *testing.T, script string) {
	t.Helper()
	await.Poller{Timeout: 5 * time.Minute, Interval: 2 * time.Second}.True(t, script, func() bool { return exec.Command("sh", "-c", script).Run() == nil })
}
