package iscsi

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"etcpve/agents/kit/host"
	"etcpve/agents/storage"
	"etcpve/cfs/format/lazyregexp"
)

// defaultsFile has the settings that iscsiadm copies into the record of a portal when it creates that.
const defaultsFile = "/etc/iscsi/iscsid.conf"

// notAuthorized is iscsiadm's exit status if the target refuses a login.
const notAuthorized = 24

func isRefused(err error) bool {
	exit, hasFailed := errors.AsType[*host.ExitError](err)
	return hasFailed && exit.Code == notAuthorized
}

// loginAt logs in to one portal. If the target refuses that, and CHAP was set up only after the
// portal's record was created, it replaces the record and tries again.
func (p Plugin) loginAt(ctx context.Context, c *storage.Config, portal string) error {
	record := func(args ...string) (string, error) {
		return p.iscsiadm(ctx, append([]string{"--mode", "node", "--targetname", c.Value("target"), "--portal", portal}, args...)...)
	}
	_, err := record("--login")
	if isRefused(err) && p.hasDefaultUser() {
		if settings, _ := record(); strings.Contains(settings, "node.session.auth.username = <empty>") { // else the refusal stands
			if _, err := record("--op", "delete"); err != nil {
				return err
			}
			if _, err := p.createRecords(ctx, c); err != nil {
				return err
			}
			_, err = record("--login")
		}
	}
	if isRefused(err) {
		return fmt.Errorf("%w; allow this node's initiator name on the array, and check CHAP in %s; after changing a secret there, run 'iscsiadm -m node -T %s -o delete'",
			err, defaultsFile, c.Value("target"))
	}
	return err
}

var defaultUser = lazyregexp.New(`(?m)^\s*node\.session\.auth\.username\s*=`)

// hasDefaultUser reports whether new records get a CHAP user.
func (p Plugin) hasDefaultUser() bool {
	text, _ := os.ReadFile(filepath.Join(p.root, defaultsFile)) // without it they get none
	return defaultUser.MatchString(string(text))
}
