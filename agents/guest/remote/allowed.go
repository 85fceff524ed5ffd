package remote

import (
	"fmt"

	"etcpve/agents/guest/guestkit"
	"etcpve/agents/guest/privilege"
	"etcpve/cfs/format/guest"
)

// allowed refuses a configuration that uses more than was made for it, or than the
// caller may give a guest.
func (s *session) allowed(c *guest.Config) error {
	for _, key := range s.verbs.Local(c) {
		return fmt.Errorf("only root can set '%s' config", key)
	}
	call, err := s.verbs.As(s.caller)
	if err != nil {
		return err
	}
	judge := privilege.Authorizer{Call: call, Tree: s.Tree, Storages: s.Catalog, Kind: s.Kind, VMID: s.VMID}
	rest := c.Main.Clone()
	for _, v := range append(guest.Volumes(s.Kind, c.Main), unused(c)...) {
		if v.Volume != "none" && !s.made[v.Volume] {
			return fmt.Errorf("%s: the incoming configuration names volume '%s', which the source cluster did not send with this %s; the migration is refused", v.Key, v.Volume, guestkit.Noun(s.Kind))
		}
		if err := judge.Disk(v); err != nil {
			return err
		}
		rest.Delete(v.Key)
	}
	for _, nic := range guest.Nets(s.Kind, c.Main) {
		if nic.Bridge == "" {
			continue
		}
		if err := s.may(KeyBridges, nic.Bridge); err != nil {
			return fmt.Errorf("%s: %w", nic.Key, err)
		}
	}
	if call.Root() {
		return nil
	}
	after := guest.New(s.Kind, s.VMID)
	after.Main = rest
	return judge.Authorize(privilege.Change{After: after, Origin: privilege.FromUpload})
}
