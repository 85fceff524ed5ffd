// Package packages installs Ceph from the node's own package sources.
package packages

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"time"

	"etcpve/agents/ceph/daemon"
	"etcpve/agents/ceph/state"
	"etcpve/agents/kit/host"
	"etcpve/cfs/format/lazyregexp"
)

// A Release is a major version of Ceph.
type Release struct {
	Name    string // such as reef
	Version string // such as 18.2
}

// candidate matches the version that apt would install, without its epoch.
var candidate = lazyregexp.New(`Candidate: (?:\d+:)?((\d+)\.\d+)`)

// policyTimeout limits a question to apt, which may have to rebuild its cache first.
const policyTimeout = time.Minute

// Offered returns the release that apt would install. It is empty if apt knows none.
func Offered(ctx context.Context, run daemon.Runner) (Release, error) {
	return offered(ctx, run, "ceph-mon")
}

func offered(ctx context.Context, run daemon.Runner, name string) (Release, error) {
	ctx, cancel := context.WithTimeout(ctx, policyTimeout)
	defer cancel()
	output, err := run.Run(ctx, host.Command{Argv: []string{"apt-cache", "policy", name}, Env: []string{"LC_ALL=C"}})
	m := candidate.FindStringSubmatch(string(output))
	if m == nil {
		return Release{}, err
	}
	major, _ := strconv.Atoi(m[2])
	return Release{state.ReleaseName(major), m[1]}, err
}

// An Installer runs apt.
type Installer struct {
	Run    daemon.Runner
	Env    []string // for a proxy
	Output io.Writer
}

// Install installs packages. If release is set and the sources offer another one, it installs nothing.
func (i Installer) Install(ctx context.Context, release string, names []string) error {
	if len(names) > 0 {
		if err := i.apt(ctx, "update"); err != nil {
			return err
		}
	}
	switch offer, err := Offered(ctx, i.Run); {
	case err != nil:
		return err
	case offer.Version == "":
		return errors.New("the package sources of this node have no ceph-mon")
	case release != "" && release != offer.Name:
		return fmt.Errorf("the package sources of this node offer Ceph %s (%s), not %s; add a source that has it, or leave out --version", offer.Version, offer.Name, release)
	case len(names) == 0:
		return nil
	}
	// Before Ceph 17, ceph-volume is a part of ceph-osd.
	if offer, err := offered(ctx, i.Run, "ceph-volume"); err != nil {
		return err
	} else if offer.Version == "" {
		names = slices.DeleteFunc(slices.Clone(names), func(name string) bool { return name == "ceph-volume" })
	}
	return i.apt(ctx, append([]string{"install", "--yes", "--no-install-recommends"}, names...)...)
}

func (i Installer) apt(ctx context.Context, args ...string) error {
	env := append([]string{"DEBIAN_FRONTEND=noninteractive"}, i.Env...)
	// Killing apt would leave packages half configured. An interrupt at the terminal reaches it by itself.
	_, err := i.Run.Run(context.WithoutCancel(ctx), host.Command{Argv: append([]string{"apt-get"}, args...), Env: env, Foreign: true, Output: i.Output, MergeStderr: true})
	return err
}
