package access

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"log/slog"
	"maps"
	"sync"
	"time"

	"etcpve/agents/kit/wait"
	"etcpve/cfs/format/user"
	"etcpve/cfs/layout/pvefs"
)

const (
	// lastUsePrecision is how far the recorded time may lag behind a caller who keeps coming.
	// So a busy node commits four times an hour, and not for each request.
	lastUsePrecision = 15 * time.Minute

	lastUseInterval = 5 * time.Second // between two looks at what is due
	lastUseTimeout  = 2 * time.Second // for the last save of a server that stops
)

// A Use is the last authenticated request of a user or token.
type Use struct {
	Time    int64  `json:"time"` // Unix time
	Address string `json:"address,omitempty"`
	Secret  string `json:"secret,omitempty"` // a short digest, which tells a token from an earlier one of its name
}

type lastUses struct {
	ByID map[string]Use `json:"uses,omitempty"`
}

var lastUseRecord = pvefs.Record[lastUses]{Name: "priv/last-use", Format: 1, Remedy: "delete it", Upgrade: func(u *lastUses) {
	if u.ByID == nil {
		u.ByID = map[string]Use{}
	}
}}

// LastUses returns the recorded uses in the whole cluster, by the ID of the user or token.
func (a *Authenticator) LastUses() (map[string]Use, error) {
	uses, err := lastUseRecord.Read(a.tree)
	if err != nil {
		return nil, err
	}
	_, err = a.dropDeleted(uses.ByID)
	return uses.ByID, err
}

// dropDeleted removes the uses of users and tokens that no longer exist, and reports whether there were any.
func (a *Authenticator) dropDeleted(uses map[string]Use) (dropped bool, _ error) {
	if len(uses) == 0 {
		return false, nil
	}
	now, err := a.users.read(a.tree)
	if err != nil {
		return false, err
	}
	text, err := a.tree.ReadString(user.TokenFile)
	if pvefs.IgnoreMissing(err) != nil {
		return false, err
	}
	before, rules, secrets := len(uses), a.currentRules(now), user.Secrets(text)
	maps.DeleteFunc(uses, func(id string, use Use) bool {
		owner, token, isToken := user.CutToken(id)
		if !isToken {
			isOfEarlierUser := use.Time < now.records.TicketsFrom(id).Unix()
			return rules.Users[id] == nil || isOfEarlierUser
		}
		return rules.Users[owner] == nil || rules.Users[owner].Tokens[token] == nil || shortDigest(secrets[id]) != use.Secret
	})
	return len(uses) < before, nil
}

func shortDigest(secret string) string {
	sum := sha256.Sum256([]byte(secret))
	return hex.EncodeToString(sum[:4])
}

// A UseRecorder collects the uses that one server sees, and saves them for the whole cluster.
type UseRecorder struct {
	who *Authenticator
	log *slog.Logger

	mu      sync.Mutex // guards pending
	pending map[string]Use
}

// NewUseRecorder returns a recorder, which saves nothing until Run is called.
func NewUseRecorder(who *Authenticator, log *slog.Logger) *UseRecorder {
	return &UseRecorder{who: who, log: log, pending: map[string]Use{}}
}

// Note remembers that a caller has authenticated from an address. It does not wait for the cluster.
func (r *UseRecorder) Note(c Caller, address string) {
	id, use := c.String(), Use{Time: r.who.now().Unix(), Address: address}
	r.mu.Lock()
	last := r.pending[id]
	r.mu.Unlock()
	if last.Time == use.Time {
		return
	}
	if c.Token != "" {
		secrets, err := r.who.tree.ReadString(user.TokenFile)
		if err != nil {
			return
		}
		secret, _ := user.Secret(secrets, id)
		use.Secret = shortDigest(secret)
	}
	r.mu.Lock()
	r.pending[id] = use
	r.mu.Unlock()
}

// Run saves the uses that are due until ctx ends, and then all others. Without quorum they wait in memory.
func (r *UseRecorder) Run(ctx context.Context) {
	isFailing := false
	for wait.Sleep(ctx, lastUseInterval) == nil {
		err := r.save(ctx, lastUsePrecision)
		if err != nil && !isFailing {
			r.log.Info("cannot record the last use of users and tokens yet", "err", err)
		}
		isFailing = err != nil
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), lastUseTimeout)
	defer cancel()
	if err := r.save(ctx, 0); err != nil {
		r.log.Info("cannot record the last use of users and tokens", "err", err)
	}
}

// save writes all pending uses, if the record of one of them is at least maxLag old, or a recorded caller was deleted.
func (r *UseRecorder) save(ctx context.Context, maxLag time.Duration) error {
	r.mu.Lock()
	pending := maps.Clone(r.pending)
	r.mu.Unlock()
	now := r.who.now()
	isDue := false
	err := lastUseRecord.Edit(ctx, r.who.tree.Immediate(), func(uses *lastUses) (err error) {
		if isDue, err = r.who.dropDeleted(uses.ByID); err != nil {
			return err
		}
		for id := range pending {
			isDue = isDue || now.Sub(time.Unix(uses.ByID[id].Time, 0)).Abs() >= maxLag
		}
		if !isDue {
			return nil
		}
		for id, use := range pending {
			// A time in the future comes from a wrong clock, and would hide all later uses.
			if saved := uses.ByID[id].Time; saved <= use.Time || saved > now.Add(clockSkew).Unix() {
				uses.ByID[id] = use
			}
		}
		_, err = r.who.dropDeleted(uses.ByID)
		return err
	})
	if err != nil || !isDue {
		return err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	maps.DeleteFunc(r.pending, func(id string, use Use) bool { return pending[id] == use })
	return nil
}
