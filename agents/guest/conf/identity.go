package conf

import (
	"context"
	"fmt"
	"time"

	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/members"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout"
)

// Identify gives the settings of a new guest an identity, in place of any that they were copied with.
// It has the uid that the guest brings, unless that is "" or another guest has it. While an online
// node could not read an identity, the guest gets none.
func (f Files) Identify(ctx context.Context, vmid uint32, s *guest.Section, brought string) error {
	return f.Tree.Retry(ctx, func() error {
		tree := view.Of(f.Tree)
		if !tree.AllAnnounce(members.ProtocolPVE93) {
			s.RemoveIdentity(f.Kind)
			return nil
		}
		uid := brought
		holder, err := tree.GuestWithUID(uid, vmid)
		if err != nil {
			return fmt.Errorf("looking for a guest with the uid %s: %w", uid, err)
		}
		if uid == "" || holder != 0 {
			uid = guest.NewUID()
		}
		if f.Kind == layout.LXC && !s.Has("meta") {
			s.Set("meta", fmt.Sprint("ctime=", time.Now().Unix()))
		}
		s.SetIdentity(guest.NewIdentity(uid))
		return nil
	})
}
