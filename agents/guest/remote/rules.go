package remote

import (
	"context"
	"encoding/base64"
	"errors"
	"io/fs"

	"etcpve/agents/guest/guestkit"
	"etcpve/agents/guest/job"
	"etcpve/cfs/layout"
)

// takeRules writes the firewall file of the incoming guest, and notes the one that was there.
func (s *session) takeRules(ctx context.Context, rules string) error {
	path := layout.FirewallPath(s.VMID)
	if s.Text(keyRules) != "1" {
		former, err := s.Read(ctx, path)
		if err == nil {
			err = s.Keep(keyFormerRules, base64.StdEncoding.EncodeToString(former))
		}
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		if err := s.Keep(keyRules, "1"); err != nil {
			return err
		}
	}
	return s.Write(ctx, path, rules)
}

// forgetRules takes back what takeRules did, while the locked guest still shows that the file is this task's.
func forgetRules(ctx context.Context, j job.Job) error {
	c, err := j.Load(ctx, j.VMID)
	if err != nil {
		return job.Gone(err)
	}
	if c.Main.Get("lock") != guestkit.LockCreate || j.Text(keyRules) != "1" {
		return nil
	}
	former, err := base64.StdEncoding.DecodeString(j.Text(keyFormerRules))
	if err != nil {
		return err
	}
	if len(former) == 0 {
		return j.Remove(ctx, layout.FirewallPath(j.VMID))
	}
	return j.Write(ctx, layout.FirewallPath(j.VMID), string(former))
}
