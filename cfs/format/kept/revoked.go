package kept

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"etcpve/cfs/format/user"
	"etcpve/cfs/layout"
	"etcpve/cfs/layout/pvefs"
)

// RevokedFile holds the Revocations, in JSON.
const RevokedFile = Dir + "/revoked.json"

var revokedRecord = pvefs.Record[Revocations]{Name: RevokedFile, Format: 1, Remedy: "restore it from the history", Upgrade: func(r *Revocations) {
	if r.Secrets == nil {
		r.Secrets = map[string][]string{}
	}
	if r.Sessions == nil {
		r.Sessions = map[string]SessionEnd{}
	}
}}

// TicketKeyFiles hold the key that signs tickets, and the one before it.
var TicketKeyFiles = []string{"priv/authkey.key", "authkey.pub", "authkey.pub.old"}

// Revocations are the secrets and sessions that have ended for good, whatever an old copy of the files says.
type Revocations struct {
	// Secrets has the Fingerprints of each user's revoked secrets, oldest first. Those of ticket keys are under "".
	Secrets map[string][]string `json:"secrets,omitempty"`

	// Sessions has the users whose passwords were changed while tickets from before may still be valid.
	Sessions map[string]SessionEnd `json:"sessions,omitempty"`
}

// A SessionEnd says which tickets of a user count after a change of the password.
type SessionEnd struct {
	From   int64  `json:"from,omitempty"`   // Unix time of the oldest valid ticket
	Spared string `json:"spared,omitempty"` // Digest of the older ticket with which the user has made the change

	// IsChanging is set while that change is under way, so that its own save keeps Spared.
	IsChanging bool `json:"changing,omitempty"`
}

// ParseRevocations reads RevokedFile.
func ParseRevocations(content string) (*Revocations, error) {
	r, err := revokedRecord.Parse([]byte(content))
	if err != nil {
		return nil, err
	}
	return &r, nil
}

// EditRevocations returns the content of RevokedFile after a change. If that is too large, the users
// with the most revoked secrets lose their oldest, so nobody can push those of others out.
func EditRevocations(content string, change func(*Revocations)) (string, error) {
	r, err := ParseRevocations(content)
	if err != nil {
		return "", err
	}
	before := revokedRecord.Encode(*r)
	change(r)
	after := revokedRecord.Encode(*r)
	if bytes.Equal(before, after) {
		return content, nil
	}
	for len(after) > layout.MaxFile && len(r.Secrets) > 0 {
		most := slices.MaxFunc(slices.Sorted(maps.Keys(r.Secrets)), func(a, b string) int { return len(r.Secrets[a]) - len(r.Secrets[b]) })
		if r.Secrets[most] = r.Secrets[most][1+len(r.Secrets[most])/10:]; len(r.Secrets[most]) == 0 {
			delete(r.Secrets, most)
		}
		after = revokedRecord.Encode(*r)
	}
	return string(after), nil
}

// IsRevocable reports whether the secrets of a file let somebody log in, and so can be revoked.
func IsRevocable(file string) bool {
	return file == user.ShadowFile || file == user.TokenFile || file == user.FactorFile || slices.Contains(TicketKeyFiles, file)
}

// User returns the user whom a secret lets in, or "".
func (s Secret) User() string {
	if s.File == user.ShadowFile {
		return s.Owner + "@pve"
	}
	if name, _, isToken := user.CutToken(s.Owner); isToken && s.File == user.TokenFile {
		return name
	}
	return s.Owner
}

// Fingerprints identify a secret without revealing it. Each second factor has one, and a mark that locks a password has none.
func (s Secret) Fingerprints() (all []string) {
	isLockMark := s.File == user.ShadowFile && !strings.HasPrefix(s.Value, "$")
	if s.Value == "" || isLockMark {
		return nil
	}
	if s.File != user.FactorFile {
		return []string{Digest(s.Owner + "\n" + s.Value)}
	}
	for _, one := range s.factors().Of(s.Owner) {
		all = append(all, factorFingerprint(one))
	}
	return all
}

func (s Secret) factors() user.Factors {
	f, _ := user.ParseFactors("")  // which is valid
	_ = f.Import(s.Owner, s.Value) // what cannot be read is no factor
	return f
}

// factorFingerprint leaves out what changes when a factor is used. All sets of recovery keys have the same ID.
func factorFingerprint(one user.Factor) string {
	var recovery struct{ Secret string }
	if one.Type == user.Recovery {
		_ = json.Unmarshal(one.Entry, &recovery) // what cannot be read lets nobody in
	}
	return Digest(fmt.Sprintln(one.Type, one.ID, one.Created, recovery.Secret))
}

// Revoke adds those parts of some secrets that the remaining ones do not have.
func (r *Revocations) Revoke(earlier, remaining []Secret) {
	var inUse []string
	for _, s := range remaining {
		inUse = append(inUse, s.Fingerprints()...)
	}
	for _, s := range earlier {
		for _, fingerprint := range s.Fingerprints() {
			if !slices.Contains(inUse, fingerprint) && !slices.Contains(r.Secrets[s.User()], fingerprint) {
				r.Secrets[s.User()] = append(r.Secrets[s.User()], fingerprint)
			}
		}
	}
}

// IsRevoked reports whether a secret, or one of its second factors, was revoked.
func (r *Revocations) IsRevoked(s Secret) bool {
	revoked := r.Secrets[s.User()]
	return len(revoked) > 0 && slices.ContainsFunc(s.Fingerprints(), func(fingerprint string) bool { return slices.Contains(revoked, fingerprint) })
}

// Replacement returns what takes the place of a revoked secret that a save has brought back: the value that the save
// has overwritten. Without one, only the second factors remain that were not revoked.
func (r *Revocations) Replacement(revoked Secret, overwritten string) string {
	if overwritten != "" && !r.IsRevoked(Secret{File: revoked.File, Owner: revoked.Owner, Value: overwritten}) {
		return overwritten
	}
	if revoked.File != user.FactorFile {
		return ""
	}
	f := revoked.factors()
	for _, one := range f.Of(revoked.Owner) {
		if slices.Contains(r.Secrets[revoked.Owner], factorFingerprint(one)) {
			f.Remove(revoked.Owner, one.ID)
		}
	}
	return f.Export(revoked.Owner)
}

const (
	// sessionEndLife is well above the life of a ticket.
	sessionEndLife = 24 * time.Hour

	// maxTicketLead is how far ahead a run of changes may date new tickets; those for consoles allow 20 seconds.
	maxTicketLead = 10 * time.Second
)

// EndSessions makes the tickets invalid that a user has now. Tickets are dated in seconds, so each
// password needs a second of its own.
func (r *Revocations) EndSessions(name string, now time.Time) {
	maps.DeleteFunc(r.Sessions, func(other string, e SessionEnd) bool {
		return other != name && !e.IsChanging && now.Sub(time.Unix(e.From, 0)) > sessionEndLife
	})
	e := r.Sessions[name]
	e.From = min(max(e.From, now.Unix())+1, now.Add(maxTicketLead).Unix())
	if !e.IsChanging {
		e.Spared = ""
	}
	r.Sessions[name] = e
}
