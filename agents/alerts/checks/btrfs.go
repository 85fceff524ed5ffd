package checks

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"strings"

	"etcpve/agents/alerts/problem"
	"etcpve/cfs/format/lazyregexp"
)

// failedWrites matches the counters of a btrfs device that mean that it lacks data. The kernel marks
// a device as missing only when it mounts, so they are all that shows a disk that has failed since.
var failedWrites = lazyregexp.New(`(?m)^(write|flush)_errs [1-9]`)

// btrfs looks at all mounted btrfs file systems, such as the mirror that the ISO installs.
func (o Options) btrfs(context.Context, *Snapshot) (all []problem.Finding, _ error) {
	devices, _ := fs.Glob(o.Sys, "fs/btrfs/*/devinfo/*") // the pattern is valid
	for _, device := range devices {
		fault, err := btrfsFault(o.Sys, device)
		if errors.Is(err, fs.ErrNotExist) { // it has been unmounted
			continue
		} else if err != nil {
			return all, err
		}
		if fault != "" {
			p := problem.Problem{Condition: problem.BtrfsDegraded, Node: o.Node, Object: strings.Split(device, "/")[2]}
			all = append(all, found(p, fmt.Sprintf("Device %s of the btrfs file system %s on node %s %s", path.Base(device), p.Object, o.Node, fault)))
		}
	}
	return all, nil
}

// btrfsFault says what is wrong with a device, or nothing.
func btrfsFault(sys fs.FS, device string) (string, error) {
	missing, err := fs.ReadFile(sys, device+"/missing")
	if err != nil {
		return "", err
	}
	if strings.TrimSpace(string(missing)) == "1" {
		return "is missing", nil
	}
	counters, err := fs.ReadFile(sys, device+"/error_stats")
	if failedWrites.Match(counters) {
		return "has failed writes", nil
	}
	return "", err
}
