package remote

import (
	"context"
	"errors"
	"fmt"

	"etcpve/agents/guest/guestkit"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/members"
	"etcpve/cfs/format/view"
)

// An adoption says which uid a guest gets on the target.
type adoption struct {
	Result  string `json:"result"`
	UID     string `json:"uid"`
	InUseBy number `json:"in-use-by,omitempty"` // the guest that has the source's uid
}

// Results of an adoption.
const (
	uidAdopted = "adopted"
	uidInUse   = "in-use"
)

// takesIdentities reports whether all nodes of this cluster can read a guest's uid.
func (s *session) takesIdentities() bool { return view.Of(s.Tree).AllAnnounce(members.ProtocolPVE93) }

// versions answers with the versions of the protocol that this cluster takes.
func (s *session) versions() reply {
	if !s.takesIdentities() {
		return reply{API: oldestVersion, Sparse: 1}
	}
	return reply{API: version, Age: version - oldestVersion, Sparse: 1}
}

// adopt gives the incoming guest the uid that it has on the source, or a new one if that is taken and allowNew is set.
func (s *session) adopt(ctx context.Context, uid string, allowNew bool) (*adoption, error) {
	switch {
	case s.hasIdentity || s.config != nil:
		return nil, errors.New("the uid can be sent only once, before the configuration")
	case !guest.IsUID(uid):
		return nil, fmt.Errorf("'%.40s' is not a valid uid", uid)
	case !s.takesIdentities():
		return nil, errors.New("a node of the target cluster cannot read guests' identities; upgrade all its nodes first")
	}
	other, err := view.Of(s.Tree).GuestWithUID(uid, s.VMID)
	if err != nil {
		return nil, err
	}
	a := &adoption{Result: uidAdopted, UID: uid}
	if other != 0 && !allowNew {
		return nil, fmt.Errorf("guest %d in the target cluster already has the uid '%s' of this guest; delete it, or migrate with --allow-new-uid", other, uid)
	}
	if other != 0 {
		a = &adoption{Result: uidInUse, UID: guest.NewUID(), InUseBy: number(other)}
		s.Log.Printf("guest %d has the uid %s, so %s gets the uid %s", other, uid, s.Name(), a.UID)
	}
	err = s.editReserved(ctx, func(c *guest.Config) { c.Main.SetIdentity(guest.NewIdentity(a.UID)) })
	s.hasIdentity = err == nil
	return a, err
}

// editReserved changes the file of the incoming guest while this task has it.
func (s *session) editReserved(ctx context.Context, change func(*guest.Config)) error {
	return s.Edit(ctx, s.VMID, func(now *guest.Config) error {
		if now.Main.Get("lock") != guestkit.LockCreate {
			return errors.New("another task has taken over the guest")
		}
		change(now)
		return nil
	})
}

// introduce agrees with the target on the version of the protocol, and on the guest's uid.
func (s *sending) introduce(ctx context.Context) error {
	r, err := s.line.ask(ctx, command{Cmd: cmdVersion})
	if err != nil {
		return err
	}
	agreed := min(r.API, version)
	if agreed < max(r.API-r.Age, oldestVersion) {
		return fmt.Errorf("the target cluster uses version %d of the migration protocol, but this node uses %d; upgrade the older side", r.API, version)
	}
	s.sparse = r.Sparse
	if err := s.offerLayout(r); err != nil {
		return err
	}
	uid := s.p.config.Main.Identity().UID
	if agreed < identitySince {
		s.p.config.Main.RemoveIdentity(s.p.config.Kind)
		if uid != "" {
			s.Log.Printf("the target cluster does not know guests' identities, so %s has no uid there", s.Name())
		}
		return nil
	}
	if uid == "" {
		return nil
	}
	identity := command{Cmd: cmdIdentity, UID: uid}
	if s.Bool("allow-new-uid") {
		identity.AllowNewUID = 1
	}
	if r, err = s.line.ask(ctx, identity); err != nil {
		return err
	}
	if a := r.Identity; a != nil && a.Result == uidInUse {
		s.Log.Printf("guest %d in the target cluster has the uid %s, so %s gets the uid %s there", a.InUseBy, uid, s.Name(), a.UID)
	}
	return nil
}
