package replica

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"etcpve/agents/kit/host"
	"etcpve/cfs/format/definitions"
	"etcpve/cfs/format/rules/attachment"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/format/section"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout"
	"etcpve/cfs/layout/pvefs"
)

// Remote stands for another cluster where a record or a job names a node. No node can have this name.
const Remote = "@remote"

// IsStandby reports whether the guest is live in another cluster, and this cluster has only a copy.
func (r Record) IsStandby() bool { return r.Node == Remote }

// PairSuffix ends the name of the file that pairs a guest with one in another cluster.
const PairSuffix = attachment.PairEnding

// PairPath returns the place of that file.
func PairPath(vmid uint32) string { return Path(vmid) + PairSuffix }

// ForgetPair ends the pairing of a guest, so that the next guest with its VMID does not inherit it.
func ForgetPair(tree pvefs.Tree, vmid uint32) error {
	if _, err := tree.Stat(PairPath(vmid)); err != nil {
		return nil // there is none, or only root could tell
	}
	return pvefs.IgnoreMissing(tree.Remove(PairPath(vmid)))
}

// RemoteFile has the jobs that replicate to other clusters, relative to the tree.
const RemoteFile = definitions.RemoteReplicationFile

// A RemoteJob is a section of remote-replication.cfg.
type RemoteJob struct {
	Job               // with the target Remote
	Cluster           string
	TargetVMID        uint32
	Storages, Bridges string        // mappings
	StartWait         time.Duration // for the other cluster's answer
	WaitsForever      bool          // the guest does not start without that answer
}

// RemoteJobs are the content of remote-replication.cfg.
type RemoteJobs struct {
	ByVMID   map[uint32]RemoteJob
	Problems []string // sections that are not run, and why

	invalid map[uint32]bool // by VMID; 0 stands for a section whose guest is unknown
}

// RemoteJobID names the runs of a guest between two clusters, their log and their bitmaps.
func RemoteJobID(vmid uint32) string { return fmt.Sprintf("%d-remote", vmid) }

// ReadRemoteJobs returns the jobs. The caller must not change them.
func ReadRemoteJobs(v *view.View) (RemoteJobs, error) {
	return view.Parsed(v, RemoteFile, parseRemoteJobs)
}

func parseRemoteJobs(text string) RemoteJobs {
	jobs := RemoteJobs{ByVMID: map[uint32]RemoteJob{}, invalid: map[uint32]bool{}}
	file := section.Parse(definitions.RemoteReplication, RemoteFile, text, true)
	jobs.invalid[0] = file.StrayLines > 0 // one may be a mistyped header
	for _, s := range file.Sections {
		get := func(key string) string { return strings.Join(s.Values[key], "") }
		isRejected := func(key string) bool {
			return slices.ContainsFunc(file.Rejected, func(r section.Rejection) bool { return r.Section == s.ID && r.Key == key })
		}
		vmid, ok := layout.ParseVMID(s.ID)
		if !ok {
			vmid = 0
		}
		// The defaults of these two keys could let the guest start although it was failed over.
		if !s.IsUsable() || !ok || s.Type != "guest" || isRejected("target-vmid") || isRejected("unreachable") {
			jobs.invalid[vmid] = true
			jobs.Problems = append(jobs.Problems, fmt.Sprintf("job %s is not run: its section is invalid or lacks a remote", s.ID))
			continue
		}
		target, _ := layout.ParseVMID(cmp.Or(get("target-vmid"), s.ID)) // the definition has checked both
		wait, _ := strconv.Atoi(cmp.Or(get("start-wait"), "30"))
		days, _ := strconv.ParseInt(cmp.Or(get("verify-days"), strconv.Itoa(defaultVerifyDays)), 10, 64)
		jobs.ByVMID[vmid] = RemoteJob{
			Job: Job{ID: RemoteJobID(vmid), VMID: vmid, Target: Remote, Schedule: get("schedule"), Rate: get("rate"), Verify: days * 24 * 60 * 60,
				Disabled: schema.IsTrue(get("disable"), false), Remove: removalOf(s)},
			Cluster: get("remote"), TargetVMID: target, Storages: get("target-storage"), Bridges: get("target-bridge"),
			StartWait: time.Duration(wait) * time.Second, WaitsForever: get("unreachable") == "wait",
		}
	}
	slices.Sort(jobs.Problems)
	return jobs
}

// Clearances is the directory in which a node notes that the other cluster has not taken a guest over.
// A clearance ends with the process that gave it, so a node that returns has to ask again.
type Clearances string

// ClearanceTime is how long a clearance holds.
const ClearanceTime = 30 * time.Second

type clearance struct {
	Process host.Process `json:"process"`
	Asked   time.Time    `json:"asked"`
}

func clearanceFile(vmid uint32) string { return fmt.Sprintf("clearance-%d.json", vmid) }

// Grant lets a guest start, on the strength of a question that was sent at a time.
func (c Clearances) Grant(vmid uint32, asked time.Time) error {
	p, err := host.Proc.Find(os.Getpid())
	if err != nil {
		return err
	}
	return Store(c).Save(clearanceFile(vmid), clearance{p, asked})
}

// Revoke keeps a guest from starting.
func (c Clearances) Revoke(vmid uint32) error { return Store(c).Remove(clearanceFile(vmid)) }

// WhyWait says why the start of a guest has to wait for another cluster; it is "" if it need not.
func (c Clearances) WhyWait(v *view.View, vmid uint32) string {
	if isPaired, err := v.Exists(PairPath(vmid)); err != nil && !errors.Is(err, fs.ErrPermission) { // only root starts guests
		return err.Error()
	} else if !isPaired {
		return ""
	}
	jobs, err := ReadRemoteJobs(v)
	if err != nil {
		return err.Error()
	}
	j, replicated := jobs.ByVMID[vmid]
	if !replicated && (jobs.invalid[vmid] || jobs.invalid[0]) {
		return fmt.Sprintf("cannot ask the other cluster whether it has taken the guest over: correct the errors in /etc/pve/%s", RemoteFile)
	}
	var given clearance
	if !replicated || Store(c).Load(clearanceFile(vmid), &given) == nil && time.Since(given.Asked).Abs() < ClearanceTime && host.Proc.Alive(given.Process) {
		return ""
	}
	return fmt.Sprintf("waiting for cluster '%s' to confirm that it has not taken the guest over; see /etc/pve/.status/%s", j.Cluster, RemoteFile)
}
