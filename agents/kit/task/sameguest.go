package task

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"etcpve/agents/kit/guests/history"
	"etcpve/cfs/format/tasks"
)

// A request applies only to the guests for which it was saved, and not to later ones with their VMIDs.

// guestListName is the list of the named requests that have run for guests. A line is
// "DIGEST VMID=IDENTITY...". It is a list of its own so that it pushes out no destructive request.
const guestListName = "requests-guests"

func (r Request) changedGuests() []uint32 { return tasks.ChangedGuests(r.Type, r.ID, r.Params) }

// noteGuests records the identities of the guests for which a named request is about to run.
func (a *Agent) noteGuests(ctx context.Context, f File) error {
	var guests []string
	for _, vmid := range f.Request.changedGuests() {
		id, err := identifyGuest(ctx, a.Tree, vmid)
		if err != nil {
			return err
		}
		if id != "" {
			guests = append(guests, fmt.Sprintf("%d=%s", vmid, id))
		}
	}
	if guests == nil {
		return nil
	}
	return a.addToList(guestListName, f, strings.Join(guests, " "))
}

// whyRanForOtherGuest refuses a named request that has run for an earlier guest with one of its VMIDs.
func (a *Agent) whyRanForOtherGuest(f File) (string, error) {
	if !f.isNamed() || f.Request.changedGuests() == nil {
		return "", nil
	}
	guests, err := a.findInList(guestListName, f)
	for guest := range strings.FieldsSeq(guests) {
		vmid, id := parseGuestID(guest)
		if now, exists, err := readGuestID(a.Tree, vmid); err != nil {
			return "", err
		} else if exists && now != id {
			return fmt.Sprintf("this request has run for an earlier guest with the VMID %d; change its 'run' line or its name to run it for the present one", vmid), nil
		}
	}
	return "", err
}

// whySavedForOtherGuest refuses a request if one of its VMIDs had another guest when its file was saved.
// pick chooses among the versions of that file.
func (a *Agent) whySavedForOtherGuest(name string, r Request, pick func([]save) save) (string, error) {
	vmids := r.changedGuests()
	if vmids == nil {
		return "", nil
	}
	saves, err := a.saves(name)
	if err != nil || len(saves) == 0 {
		return "", err
	}
	for _, vmid := range vmids {
		then, e1 := history.GuestID(a.Tree, vmid, pick(saves).version, false)
		now, exists, e2 := readGuestID(a.Tree, vmid)
		if err := errors.Join(e1, e2); err != nil {
			return "", err
		}
		if exists && then != "" && then != now {
			return fmt.Sprintf("VMID %d was given to another guest after this request was saved", vmid), nil
		}
	}
	return "", nil
}

func firstSave(all []save) save { return all[0] }
func lastSave(all []save) save  { return all[len(all)-1] }

// refuseSuccessor fails if a task has noted a guest that is newer than its claim.
func (a *Agent) refuseSuccessor(ctx context.Context, r Request, log *Log) error {
	if len(log.guests) == 0 {
		return nil
	}
	return a.TaskTree.Retry(ctx, func() error {
		reason, err := a.whySavedForOtherGuest(log.upid, r, firstSave)
		if reason != "" {
			return errors.New(reason)
		}
		return err
	})
}
