package wiring

import (
	"testing"

	"etcpve/fixtures/long"
)

// TestJobsOfDatastoresInTheBrowser makes each kind of job in its form, and waits for its effect.
// With TOUR=DIR, it saves pictures.
func TestJobsOfDatastoresInTheBrowser(t *testing.T) {
	long.Test(t, "browser")
	v := newVisitor(t, "qemu-img")
	v.visitLab(1)
	v.write("storage.cfg", "dir: local\n\tpath /run/etcpve/local\n\tcontent images\n")
	v.onNode(1, "mkdir /run/etcpve/stores && mount -t tmpfs tmpfs /run/etcpve/stores") // a disk takes minutes to delete their directories
	v.onNode(1, `pveagent pvesm add datastore near --path /run/etcpve/stores/near && pveagent pvesm add datastore far --path /run/etcpve/stores/far &&
		pveagent pvesm add datastore safe --path /run/etcpve/stores/safe --encryption-key autogen &&
		pveagent qm create 100 --memory 16 --scsi0 local:0.01,format=qcow2 && pveagent vzdump 100 --storage near`)
	v.enterAsRoot()

	v.does("#/storage/n1/near/content", "?vm/100")
	v.does("Verify", "?Skip if verified", "Verify", ".")
	v.prints(1, "pveagent pvesh get /nodes/n1/storage/near/content --output-format json", `"state":"ok"`)
	v.does("#/storage/n1/far/content", "Copy backups here", "from=near", "Copy backups here", ".", "?vm/100")
	v.savesPictures("datastore")
	v.does("Free unused space", "?All backups stay", "Free unused space", ".")
	v.prints(1, "pveagent pvenode task list --typefilter garbage_collection", `OK`)

	v.onNode(1, "pveagent vzdump 100 --storage near")
	const everyMinute = "schedule=*/1"
	v.does("#/otherJobs", "Backups of the cluster's configuration: Add", "id=config", "storage=safe", everyMinute)
	v.savesPictures("cluster-backup-job")
	v.does("Add", ".")
	v.does("Copies of backups: Add", "id=away", "from=near", "storage=far", everyMinute, "Add", ".")
	v.does("Verification of backups: Add", "id=check", "storage=far", everyMinute, "Add", ".")
	v.does("Scheduled snapshots: Add", "id=often", "Select 100", everyMinute, "Add", ".")
	v.prints(1, "pveagent pvenode backup list safe", `n1`)
	v.prints(1, "pveagent pvesm list far | grep -c vm/100", `^2\b`)
	v.prints(1, "pveagent qm listsnapshot 100", `auto_`)
	v.prints(1, "cat /etc/pve/.status/jobs.cfg", `result check on n1: OK`)
	v.does("Pruning of backups: Add", "id=thin", "storage=near", "prune-backups.keep-last=1", everyMinute, "Add", ".")
	v.prints(1, "pveagent pvesm list near | grep -c vm/100", `^1\b`)
	v.savesPictures("other-jobs")
}
