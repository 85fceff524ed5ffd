package remote

import (
	"context"
	"fmt"

	"etcpve/agents/guest/guestkit"
	"etcpve/agents/guest/privilege"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/user"
)

// allowed refuses a configuration that uses more than was made for it, or than the
// caller may give a guest. Root's tokens may also bring what root has approved.
func (s *session) allowed(ctx context.Context, c *guest.Config) error {
	call, err := s.verbs.As(s.caller)
	if err != nil {
		return err
	}
	if call.Caller.User == user.Root {
		if c, err = s.withoutAdmitted(ctx, c); err != nil {
			return err
		}
	}
	err = Admission{
		Authorizer: privilege.Authorizer{Call: call, Tree: s.Tree, Storages: s.Catalog, Kind: s.Kind, VMID: s.VMID},
		Local:      s.verbs.Local, Sent: s.made, Bridge: func(name string) error { return s.may(KeyBridges, name) },
	}.Check(c)
	if err != nil {
		return fmt.Errorf("%w; to let a token of root bring root-only settings, copy the guest's file to /etc/pve/%s on the target", err, admissionPath(s.VMID))
	}
	return nil
}

// An Admission decides on a configuration that comes from another cluster.
type Admission struct {
	privilege.Authorizer
	Local  func(*guest.Config) []string // names the settings that use devices of a node
	Sent   map[string]bool              // the volumes that came with the guest
	Bridge func(name string) error      // refuses a bridge
}

// Check refuses a configuration that names other volumes than were sent, or has a setting that the
// caller may not give a guest.
func (a Admission) Check(c *guest.Config) error {
	for _, key := range a.Local(c) {
		return fmt.Errorf("only root can set '%s' config", key)
	}
	rest := c.Main.Clone()
	for _, v := range append(guest.Volumes(a.Kind, c.Main), unused(c)...) {
		if v.Volume != "none" && !a.Sent[v.Volume] {
			return fmt.Errorf("%s: the incoming configuration names volume '%s', which the source cluster did not send with this %s; the migration is refused", v.Key, v.Volume, guestkit.Noun(a.Kind))
		}
		if err := a.Disk(v); err != nil {
			return err
		}
		rest.Delete(v.Key)
	}
	for _, nic := range guest.Nets(a.Kind, c.Main) {
		if nic.Bridge == "" {
			continue
		}
		if err := a.Bridge(nic.Bridge); err != nil {
			return fmt.Errorf("%s: %w", nic.Key, err)
		}
	}
	if a.Root() {
		return nil
	}
	after := guest.New(a.Kind, a.VMID)
	if err := a.AuthorizeUnknowns(after, c); err != nil { // those of drives too
		return err
	}
	after.Main = rest
	return a.Authorize(privilege.Change{After: after, Origin: privilege.FromUpload})
}
