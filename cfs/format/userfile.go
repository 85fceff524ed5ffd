package format

import (
	"errors"
	"io/fs"
	"time"

	"etcpve/cfs/format/rules/tokenpolicy"
	"etcpve/cfs/format/text"
	"etcpve/cfs/format/user"
)

// tokenRules hold a change of user.cfg to the token policy that is in force before it.
var tokenRules = &RuleGroup{Check: func(before, after Tree) ([]text.Error, error) {
	check, err := tokenpolicy.ForSave(before, time.Now)
	if errors.Is(err, fs.ErrPermission) { // only root can read priv; the mount checks the save itself
		return nil, nil
	}
	if check == nil {
		return nil, err
	}
	content, err := after.Text(user.File)
	return user.CheckTokens(content, check), err
}}
