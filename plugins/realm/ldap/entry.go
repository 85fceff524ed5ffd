package ldap

import (
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/go-ldap/ldap/v3"

	"etcpve/agents/access"
)

var (
	// uuidAttributes identify an entry in Active Directory, 389 Directory Server and OpenLDAP.
	uuidAttributes = []string{"objectGUID", "nsUniqueId", "entryUUID"}

	// accountAttributes are those that newEntry interprets.
	accountAttributes = slices.Concat(uuidAttributes, []string{"userAccountControl", "accountExpires", "nsAccountLock", "pwdAccountLockedTime"})
)

// Active Directory's flag in userAccountControl, and the unit and epoch of accountExpires.
const (
	accountDisabled   = 2
	ticksPerSecond    = 10_000_000
	secondsBefore1970 = 11_644_473_600
)

// lockedForGood is the pwdAccountLockedTime by which an administrator locks an account in OpenLDAP. Other
// times come from wrong passwords, which anybody can send.
const lockedForGood = "000001010000Z"

func newEntry(found *ldap.Entry) access.Entry {
	e := access.Entry{DN: found.DN, Attributes: map[string][]string{}}
	for _, a := range found.Attributes {
		e.Attributes[strings.ToLower(a.Name)] = a.Values
	}
	for _, name := range uuidAttributes {
		e.UUID += e.First(name) // all of them, in case users can write one that is foreign to this server
	}
	flags, _ := strconv.ParseInt(e.First("userAccountControl"), 10, 64) // other directories have neither
	expiry, _ := strconv.ParseInt(e.First("accountExpires"), 10, 64)
	hasExpired := expiry > 0 && expiry/ticksPerSecond-secondsBefore1970 < time.Now().Unix()
	isLocked := strings.EqualFold(e.First("nsAccountLock"), "true") || e.First("pwdAccountLockedTime") == lockedForGood
	e.Disabled = flags&accountDisabled != 0 || hasExpired || isLocked
	return e
}
