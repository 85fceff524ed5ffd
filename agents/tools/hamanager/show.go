package hamanager

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"etcpve/agents/ha"
	"etcpve/agents/ha/files"
	"etcpve/cfs/cli"
)

// standing is everything the files say of HA.
type standing struct {
	manager ha.ManagerStatus
	nodes   []string // in order
	lrms    map[string]ha.LRMStatus
	quorum  string
}

func (t tool) standing(c *cli.Call) (s standing, err error) {
	if s.manager, err = t.Status(); err != nil {
		return s, err
	}
	if s.nodes, err = t.Nodes(); err != nil {
		return s, err
	}
	s.lrms, s.quorum = map[string]ha.LRMStatus{}, t.quorum()
	for _, node := range s.nodes {
		lrm, err := t.LRM(node)
		if err = warn(c, err); err != nil {
			return s, err
		}
		if lrm.State != "" {
			s.lrms[node] = lrm
		}
	}
	return s, nil
}

func (t tool) status(_ context.Context, c *cli.Call) error {
	s, err := t.standing(c)
	if err != nil {
		return err
	}
	configured, err := t.configured(c)
	if err != nil {
		return err
	}
	var b strings.Builder
	fmt.Fprintf(&b, "quorum %s\n", s.quorum)
	members, _ := t.Members() // the line about the quorum has the error
	master, now := s.manager.Master, time.Now()
	if master != "" {
		fmt.Fprintf(&b, "master %s (%s)\n", master, s.manager.DescribeMaster(s.lrms[master], now, members.IsOffline(master)))
	}
	_, fencing := s.manager.DescribeFencing(s.lrms[master], now, members.IsOffline(master))
	fmt.Fprintf(&b, "fencing %s\n", fencing)
	for _, node := range s.nodes {
		if lrm, found := s.lrms[node]; found {
			fmt.Fprintf(&b, "lrm %s (%s)\n", node, ha.DescribeAge(s.manager.DescribeLRM(node, lrm), lrm.Timestamp, now, members.IsOffline(node)))
		}
	}
	for _, sid := range slices.Sorted(maps.Keys(configured)) {
		node, state := s.manager.DescribeService(sid, configured[sid], s.lrms)
		fmt.Fprintf(&b, "service %s (%s, %s)\n", sid, node, state)
	}
	if c.Bool("verbose") {
		text, err := json.MarshalIndent(map[string]any{
			"lrm_status": s.lrms, "manager_status": s.manager, "quorum": map[string]string{"quorate": s.quorum},
		}, "", "   ")
		if err != nil {
			return err
		}
		fmt.Fprintf(&b, "full cluster state:\n%s\n", text)
	}
	_, err = io.WriteString(c.Out, b.String())
	return err
}

// configured are the configured resources. Mistakes in them are warnings.
func (t tool) configured(c *cli.Call) (map[string]ha.Resource, error) {
	all, err := t.Configured()
	return all, warn(c, err)
}

// warn prints mistakes and returns every other error.
func warn(c *cli.Call, err error) error {
	mistakes, ok := errors.AsType[files.Mistakes](err)
	if !ok {
		return err
	}
	for _, m := range mistakes {
		if _, err := fmt.Fprintln(c.Err, "warning: "+m); err != nil {
			return err
		}
	}
	return nil
}

// quorum says whether the cluster may decide.
func (t tool) quorum() string {
	switch m, err := t.Members(); {
	case err != nil:
		return "unknown: " + err.Error()
	case !m.Quorate:
		return "No quorum!"
	}
	return "OK"
}
