package wiring

import (
	"net/http"
	"os/exec"
	"strings"
	"testing"

	"etcpve/cfs/format/user"
)

func TestANewPasswordEndsTheOtherSessions(t *testing.T) {
	d := newDesk(t)
	root := d.administrator()
	wantValid := func(what, session string, want bool) {
		t.Helper()
		if status, _ := d.request(session, "GET /version"); (status == http.StatusOK) != want {
			t.Errorf("%s: got the status %d, want it to be valid: %v", what, status, want)
		}
	}
	stolen := d.session("ann@pve")
	d.succeed(root, "PUT /access/password", "userid", "ann@pve", "password", "first password")
	wantValid("her session after root has set a password", stolen, false)
	wantValid("root's session", root, true)

	other := d.session("ann@pve")
	own := other
	d.await("a ticket of another second", func() bool { own = d.session("ann@pve"); return own[:50] != other[:50] })
	d.succeed(own, "PUT /access/password", "userid", "ann@pve", "password", "second password", "confirmation-password", "first password")
	wantValid("the session that has changed her password", own, true)
	wantValid("her other session", other, false)
	later := d.session("ann@pve")
	wantValid("a session that begins at once", later, true)

	hash, err := exec.Command("openssl", "passwd", "-6", "third password").Output()
	d.must(err)
	d.write(user.ShadowFile, "ann:"+strings.TrimSpace(string(hash))+":\n")
	wantValid("the spared session after an editor's change", own, false)
	wantValid("the later session after an editor's change", later, false)
	d.succeed("", "POST /access/ticket", "username", "ann@pve", "password", "third password")
}
