package s3test

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"etcpve/fixtures/guardian"
)

// patience is how long one step of a server's start may take.
const patience = 10 * time.Minute

// processes are those of one server. They keep their data and their output in dir.
type processes struct {
	t   testing.TB
	dir string
}

func freeAddress(t testing.TB) string {
	free, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	must(t, free.Close())
	return free.Addr().String()
}

func (p processes) output() []byte {
	said, _ := os.ReadFile(filepath.Join(p.dir, "output")) // it only adds to an error
	return said
}

func (p processes) environment() []string {
	return []string{"HOME=" + p.dir, "PATH=" + os.Getenv("PATH"), "CEPH_CONF=" + filepath.Join(p.dir, "ceph.conf")}
}

func (p processes) run(program string, args ...string) {
	p.t.Helper()
	ctx, cancel := context.WithTimeout(p.t.Context(), patience)
	defer cancel()
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Env = p.environment()
	if out, err := cmd.CombinedOutput(); err != nil {
		p.t.Fatalf("%s: %v\n%s%s", cmd, err, out, p.output())
	}
}

// start runs a daemon until the test ends.
func (p processes) start(cmd *exec.Cmd) {
	p.t.Helper()
	output, err := os.OpenFile(filepath.Join(p.dir, "output"), os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	must(p.t, err)
	defer output.Close()
	cmd.Env = append(cmd.Env, p.environment()...)
	cmd.Stdout, cmd.Stderr = output, output
	guardian.StartChild(p.t, cmd)
	p.t.Cleanup(func() { _, _ = cmd.Process.Kill(), cmd.Wait() }) // Wait reports the signal
}

func (p processes) startMinIO(program, address string) {
	cmd := exec.Command(program, "server", "--quiet", "--address", address, filepath.Join(p.dir, "data"))
	cmd.Env = []string{"MINIO_ROOT_USER=" + AccessKey, "MINIO_ROOT_PASSWORD=" + SecretKey, "MINIO_UPDATE=off", "MINIO_BROWSER=off", "MINIO_CI_CD=on"}
	p.start(cmd)
}

// cephConfig describes a cluster of one monitor and one OSD on a sparse file. It takes the
// directory, the monitor's address and the gateway's.
const cephConfig = `[global]
fsid = 5e3a1c52-7d0b-4c58-9a39-0c6f6f0d2b11
mon_host = v2:%[2]s
public_addr = 127.0.0.1
cluster_addr = 127.0.0.1
ms_bind_msgr1 = false
auth_cluster_required = none
auth_service_required = none
auth_client_required = none
ms_mon_client_mode = crc
run_dir = %[1]s
crash_dir = %[1]s
admin_socket =
log_file =
mon_cluster_log_file =
osd_pool_default_size = 1
osd_pool_default_pg_num = 4
osd_crush_chooseleaf_type = 0
[mon]
public_addr = v2:%[2]s
mon_data = %[1]s/mon
mon_data_avail_crit = 0
[osd]
osd_data = %[1]s/osd
bluestore_block_size = 30G
[client]
rgw_data = %[1]s
rgw_frontends = beast endpoint=%[3]s
rgw_dns_name = localhost
rgw_thread_pool_size = 32
`

func (p processes) startGateway(address string) {
	must(p.t, os.WriteFile(filepath.Join(p.dir, "ceph.conf"), fmt.Appendf(nil, cephConfig, p.dir, freeAddress(p.t), address), 0o600))
	must(p.t, os.Mkdir(filepath.Join(p.dir, "osd"), 0o700))
	p.run("ceph-mon", "--mkfs", "-i", "a")
	p.start(exec.Command("ceph-mon", "-f", "-i", "a"))
	const osd = "0b7a7c1e-3f4d-4e0a-8f55-6d1f0c9e2a22"
	p.run("ceph", "osd", "new", osd)
	p.run("ceph-osd", "--mkfs", "-i", "0", "--osd-uuid", osd)
	p.start(exec.Command("ceph-osd", "-f", "-i", "0"))
	p.run("radosgw-admin", "user", "create", "--uid=test", "--display-name=test", "--access-key="+AccessKey, "--secret-key="+SecretKey)
	p.start(exec.Command("radosgw", "-f"))
}
