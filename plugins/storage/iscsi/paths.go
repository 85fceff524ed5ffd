package iscsi

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"etcpve/agents/storage"
	"etcpve/plugins/storage/target"
)

// portalsIn returns the portals of a storage's target from lines such as "192.0.2.1:3260,1 iqn.2003-01.org.example:t1".
func portalsIn(out string, c *storage.Config) (portals []string) {
	for line := range strings.Lines(out) {
		if words := strings.Fields(line); len(words) == 2 && words[1] == c.Value("target") {
			portal, _, _ := strings.Cut(words[0], ",")
			portals = append(portals, portal)
		}
	}
	slices.Sort(portals)
	return slices.Compact(portals)
}

// knownPortals returns the portals that iscsiadm remembers for the target.
func (p Plugin) knownPortals(ctx context.Context, c *storage.Config) ([]string, error) {
	out, err := p.iscsiadm(ctx, "--mode", "node")
	if isEmpty(err) {
		return nil, nil
	}
	return portalsIn(out, c), err
}

// portalsWithout returns the known portals that have none of the sessions, and the storage's extraPortal.
func (p Plugin) portalsWithout(ctx context.Context, c *storage.Config, sessions []session) (missing []string, extra string, err error) {
	known, err := p.knownPortals(ctx, c)
	if err != nil {
		return nil, "", err
	}
	if extra, err = p.extraPortal(ctx, c, known); extra != "" {
		known = append(known, extra)
	}
	return slices.DeleteFunc(known, func(portal string) bool {
		return slices.ContainsFunc(sessions, func(s session) bool { return s.portal == portal })
	}), extra, err
}

// login logs in to each portal that takes connections: iscsiadm would wait two minutes for the others.
// It reports whether any login has succeeded, and why the others have failed.
func (p Plugin) login(ctx context.Context, c *storage.Config, portals []string) (hasSession bool, err error) {
	failures := make([]error, len(portals))
	var probes sync.WaitGroup
	for i, portal := range portals {
		probes.Go(func() { failures[i] = target.Online(ctx, portal) })
	}
	probes.Wait()
	for i, portal := range portals {
		if failures[i] == nil {
			failures[i] = p.loginAt(ctx, c, portal)
		}
	}
	return slices.Contains(failures, nil), errors.Join(failures...)
}

// Reconnect logs in to the known portals that have no session, and looks for LUNs that were added or have
// grown, which a target does not announce. The kernel recovers a session that has failed.
func (p Plugin) Reconnect(ctx context.Context, c *storage.Config) error {
	sessions, err := p.sessions(ctx, c)
	if err != nil || len(sessions) == 0 { // the first login is Activate's
		return err
	}
	return errors.Join(p.loginToMissing(ctx, c, sessions), p.rescan(ctx, c, sessions))
}

func (p Plugin) loginToMissing(ctx context.Context, c *storage.Config, sessions []session) error {
	missing, extra, err := p.portalsWithout(ctx, c, sessions)
	if extra != "" {
		_, err = p.iscsiadm(ctx, "--mode", "node", "--targetname", c.Value("target"), "--portal", extra, "--op", "new")
	}
	_, failures := p.login(ctx, c, missing)
	return errors.Join(err, failures)
}

// Prepare logs in to the portal of a second storage at once.
func (p Plugin) Prepare(ctx context.Context, c *storage.Config) {
	if siblings, _ := p.siblings(c); len(siblings) == 0 {
		return
	}
	if sessions, _ := p.sessions(ctx, c); len(sessions) > 0 {
		_ = p.loginToMissing(ctx, c, sessions) // Damage names a missing portal
	}
}

// Damage names the known portals that have no working session.
func (p Plugin) Damage(ctx context.Context, c *storage.Config) (string, error) {
	sessions, err := p.sessions(ctx, c)
	if err != nil {
		return "", err
	}
	missing, _, err := p.portalsWithout(ctx, c, slices.DeleteFunc(sessions, p.hasFailed))
	if len(missing) == 0 {
		return "", err
	}
	return storage.PathMissing + ": no working iSCSI session with " + strings.Join(missing, ", "), err
}

// hasFailed is false for a session that has just ended.
func (p Plugin) hasFailed(s session) bool {
	state, err := os.ReadFile(filepath.Join(p.root, "/sys/class/iscsi_session/session"+s.number, "state"))
	return err == nil && strings.TrimSpace(string(state)) != "LOGGED_IN"
}
