package methods

import (
	"context"
	"fmt"
	"maps"
	"strings"
	"time"

	"etcpve/agents/kit/method"
	"etcpve/cfs/layout/pvefs"
)

// unlocksRecord.Name carries the command to the nodes, each of which counts wrong passwords in memory.
var unlocksRecord = pvefs.Record[unlocks]{Name: "priv/login-unlocks", Format: 1, OmitsNewline: true}

// unlocks say when users were last unlocked, by their IDs in lower case.
type unlocks struct {
	Users map[string]time.Time `json:"users"`
}

func (d domain) unlockUser(ctx context.Context, c *method.Call) (any, error) {
	id := c.Values["userid"]
	rules, err := d.Who.RulesFor(c)
	if err != nil {
		return nil, err
	}
	if rules.Users[id] == nil {
		return nil, fmt.Errorf("no such user ('%s')", id)
	}
	err = d.Tree.Edit(ctx, unlocksRecord.Name, func(old []byte) ([]byte, error) {
		u, _ := unlocksRecord.Parse(old) // a damaged or newer file counts as empty: its entries last only for guardTime
		if u.Users == nil {
			u.Users = map[string]time.Time{}
		}
		maps.DeleteFunc(u.Users, func(_ string, at time.Time) bool { return time.Since(at) >= guardTime })
		u.Users[strings.ToLower(id)] = time.Now()
		return unlocksRecord.Encode(u), nil
	})
	return nil, d.logChange(c, err, "unlocked the logins of user '%s'", id)
}

// lastUnlock returns when a user was last unlocked, or the zero time.
func (d domain) lastUnlock(id string) time.Time {
	u, _ := unlocksRecord.Read(d.Tree) // without it, all limits stay
	return u.Users[strings.ToLower(id)]
}
