package guest

import (
	"cmp"
	"crypto/rand"
	"slices"
	"strconv"
	"strings"
	"time"

	"etcpve/cfs/format/lazyregexp"
	s "etcpve/cfs/format/schema"
	"etcpve/cfs/layout"
)

// The form of a uid.
const (
	uidLength  = 20
	uidPattern = `[a-z2-7]{20}`
)

var wholeUID = lazyregexp.New(`^` + uidPattern + `$`)

// IdentityKeys are the parts of the setting meta that make up an Identity.
var IdentityKeys = s.Keys{
	"rtime": s.Integer().Min(0).Max(999999999999999).Help("When the guest got its uid in this cluster, in milliseconds since 1970."),
	"uid":   s.Matching(uidPattern).Help("Random identifier of the guest, which it keeps in migrations and restores."),
}

// An Identity is what clients of the API tell guests apart by. The zero value is that of a guest without one.
// A copied file repeats it, so the product itself relies on the ID in the guest's inventory record.
type Identity struct {
	UID        string
	Registered int64 // rtime, in milliseconds since 1970; 0 if the file has none
}

// NewUID returns 100 random bits in the form of a uid.
func NewUID() string { return strings.ToLower(rand.Text()[:uidLength]) }

// IsUID reports whether a text has the form of a uid.
func IsUID(text string) bool { return wholeUID.MatchString(text) }

// NewIdentity returns the identity of a guest that gets a uid now.
func NewIdentity(uid string) Identity { return Identity{UID: uid, Registered: time.Now().UnixMilli()} }

// Identity returns the identity in a section's meta, whatever other parts that has.
func (s *Section) Identity() Identity { return parseIdentity(s.Get("meta")) }

// IdentityIn returns the identity in the text of a guest's file, which need not be valid otherwise.
func IdentityIn(content string) Identity {
	meta := ""
	for line := range strings.Lines(content) {
		if strings.HasPrefix(line, "[") {
			break
		}
		if value, ok := strings.CutPrefix(line, "meta:"); ok {
			meta = strings.TrimSpace(value)
		}
	}
	return parseIdentity(meta)
}

func parseIdentity(meta string) (id Identity) {
	for part := range strings.SplitSeq(meta, ",") {
		switch key, value, _ := strings.Cut(part, "="); key {
		case "uid":
			id.UID = value
		case "rtime":
			id.Registered, _ = strconv.ParseInt(value, 10, 64) // an invalid time does not hide the uid
		}
	}
	if !IsUID(id.UID) {
		return Identity{}
	}
	return id
}

// SetIdentity replaces the identity in a section's meta, and keeps all its other parts. The zero
// Identity removes it.
func (s *Section) SetIdentity(id Identity) {
	if id.UID != "" && s.Identity() == id {
		return
	}
	keyOf := func(part string) string {
		key, _, _ := strings.Cut(part, "=")
		return key
	}
	parts := slices.DeleteFunc(strings.Split(s.Get("meta"), ","), func(part string) bool {
		return strings.TrimSpace(part) == "" || IdentityKeys[keyOf(part)] != nil
	})
	if id.UID != "" {
		if id.Registered != 0 {
			parts = append(parts, "rtime="+strconv.FormatInt(id.Registered, 10))
		}
		parts = append(parts, "uid="+id.UID)
		slices.SortStableFunc(parts, func(a, b string) int { return cmp.Compare(keyOf(a), keyOf(b)) })
	}
	switch meta := strings.Join(parts, ","); meta {
	case s.Get("meta"):
	case "":
		s.Delete("meta")
	default:
		s.Set("meta", meta)
	}
}

// RemoveIdentity takes out of a section what nodes below members.ProtocolPVE93 refuse: the identity,
// and a container's whole meta.
func (s *Section) RemoveIdentity(kind layout.Kind) {
	s.SetIdentity(Identity{})
	if kind == layout.LXC {
		s.Delete("meta")
	}
}
