package host

import (
	"os/user"
	"strconv"
)

// LookUpUser returns the IDs of a Unix user and of its primary group.
func LookUpUser(name string) (uid, gid int, err error) {
	account, err := user.Lookup(name)
	if err != nil {
		return 0, 0, err
	}
	uid, _ = strconv.Atoi(account.Uid) // on Linux both are numbers
	gid, _ = strconv.Atoi(account.Gid)
	return uid, gid, nil
}
