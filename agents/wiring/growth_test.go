package wiring

import (
	"context"
	"fmt"
	"log/slog"
	"net/url"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"etcpve/agents/kit/task"
	"etcpve/agents/rest/resttest"
	"etcpve/cfs/format/upid"
	"etcpve/cfs/layout/pvefs"
	mountedtree "etcpve/fixtures/mounted"
)

// A rig is a mounted file system with the API, for measuring processor time.
type rig struct {
	*resttest.Tree
	server *resttest.Server
	env    env
	pmxcfs int
}

// BenchmarkGrowth reports how much more processor time, of pmxcfs and the agents together,
// ten times the users, tasks and tags take. Linear growth is 10.
func BenchmarkGrowth(b *testing.B) {
	for _, c := range []struct {
		name    string
		few     int
		measure func(*rig, int) time.Duration
	}{
		{"users", 60, func(r *rig, n int) time.Duration { return r.changeRights(n, "") }},
		{"users-who-see-all", 60, func(r *rig, n int) time.Duration { return r.changeRights(n, "acl:1:/vms:@all:PVEAuditor:\n") }},
		{"tasks", 100, (*rig).runTasks},
		{"tags", 10000, (*rig).setTags},
	} {
		b.Run(c.name, func(b *testing.B) {
			var few, many time.Duration
			for b.Loop() {
				few += c.measure(newRig(b), c.few)
				many += c.measure(newRig(b), 10*c.few)
			}
			b.ReportMetric(0, "ns/op")
			b.ReportMetric(few.Seconds()/float64(b.N), fmt.Sprintf("s/%d", c.few))
			b.ReportMetric(many.Seconds()/float64(b.N), fmt.Sprintf("s/%d", 10*c.few))
			b.ReportMetric(float64(many)/float64(few), "ratio")
		})
	}
}

func newRig(b *testing.B) *rig {
	dir := b.TempDir()
	r := &rig{Tree: &resttest.Tree{TB: b}, env: env{Tree: pvefs.At(dir + "/pve"), Node: "n1", Run: dir + "/run", noKVM: true}}
	fs := mountedtree.Start(b, r.env.Tree.Dir(), "n1")
	r.Tree, r.pmxcfs = resttest.In(b, r.env.Tree.Dir()), fs.PID
	r.server = r.Serve(r.env.newREST(slog.New(slog.DiscardHandler)).Methods)
	r.Put(example, "memory: 256\n")
	return r
}

// awaitMode waits for a file that has the given permission bits for others.
func (r *rig) awaitMode(name string, others os.FileMode) {
	for end := time.Now().Add(patience); ; time.Sleep(20 * time.Millisecond) {
		if info, err := os.Stat(r.env.Tree.Path(name)); err == nil && info.Mode()&0o007 == others {
			return
		}
		if time.Now().After(end) {
			r.Fatalf("%s has not the bits %o", name, others)
		}
	}
}

// cost runs an agent, and returns the processor time that work takes.
func (r *rig) cost(a agent, prepare, work func()) time.Duration {
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel()
	running.Go(func() { _ = a.Run(ctx) })
	used := func() (sum time.Duration) {
		for _, pid := range []int{os.Getpid(), r.pmxcfs} {
			var t unix.Timespec
			r.Must(unix.ClockGettime(int32(^pid<<3|2), &t)) // as clock_getcpuclockid(3) numbers it
			sum += time.Duration(t.Nano())
		}
		return sum
	}
	prepare()
	before := used()
	work()
	return used() - before
}

func (r *rig) change(verb, path string, form url.Values) string {
	status, body := r.server.Ask(verb, "/api2/json"+path, resttest.Root+"\nContent-Type: application/x-www-form-urlencoded", form)
	if status != 200 {
		r.Fatalf("%s %s: %d %.300s", verb, path, status, body)
	}
	return body
}

// changeRights measures changes of permissions, until they count on the mount, with n Unix users
// who have a guest each.
func (r *rig) changeRights(n int, more string) time.Duration {
	var users, grants strings.Builder
	uids, names := map[string]uint32{}, []string{}
	for i := range n {
		name := fmt.Sprintf("u%d@pam", i)
		uids[name], names = uint32(firstUID+i), append(names, name)
		fmt.Fprintf(&users, "user:%s:1:0:\n", name)
		fmt.Fprintf(&grants, "acl:1:/vms/%d:%s:PVEVMAdmin:\n", 1000+i, name)
		r.Put(fmt.Sprintf("nodes/n1/qemu-server/%d.conf", 1000+i), "memory: 256\n")
	}
	r.Put("user.cfg", users.String()+"group:all:"+strings.Join(names, ",")+"::\n"+r.Read("user.cfg")+grants.String()+more)
	judge := r.env.newUsers(func(context.Context, []string) (map[string]uint32, error) { return uids, nil }, slog.New(slog.DiscardHandler))
	return r.cost(judge, func() { r.awaitMode("nodes/n1/qemu-server/1000.conf", 0o006) }, func() {
		others := map[bool]os.FileMode{true: 0, false: 0o004}[more == ""]
		for range 5 {
			for remove, bits := range []os.FileMode{0o006, others} {
				r.change("PUT", "/access/acl", url.Values{"path": {"/vms/100"}, "users": {"u0@pam"}, "roles": {"PVEVMAdmin"}, "delete": {fmt.Sprint(remove)}})
				r.awaitMode(example, bits)
			}
		}
	})
}

// runTasks measures n tasks, one after the other.
func (r *rig) runTasks(n int) time.Duration {
	tasks, err := newTasks(r.env, slog.New(slog.DiscardHandler))
	r.Must(err)
	return r.cost(tasks, func() {}, func() {
		for i := range n {
			body := r.change("POST", "/nodes/n1/qemu/100/config", url.Values{"memory": {fmt.Sprint(300 + i)}})
			id, err := upid.Parse(strings.Split(body, `"`)[3])
			r.Must(err)
			if status, err := task.Await(r.Context(), r.Mount, id); status != "OK" {
				r.Fatal(status, err)
			}
		}
	})
}

// setTags measures setting n tags with a token of root's, which has no limit.
func (r *rig) setTags(n int) time.Duration {
	tasks, err := newTasks(r.env, slog.New(slog.DiscardHandler))
	r.Must(err)
	tags := make([]string, n)
	for i := range tags {
		tags[i] = fmt.Sprintf("%x", 1<<16+i)
	}
	return r.cost(tasks, func() {}, func() {
		for i := range 5 {
			r.change("PUT", "/nodes/n1/qemu/100/config", url.Values{"tags": {strings.Join(tags[i:], ",")}})
		}
	})
}
