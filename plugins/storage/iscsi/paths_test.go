package iscsi_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"etcpve/agents/kit/host/hosttest"
	"etcpve/agents/storage"
	"etcpve/plugins/storage/iscsi"
)

const (
	downPortal = "127.0.0.1:1"
	noSessions = "$ iscsiadm --mode session --print 0\n= 21\n"
	manual     = "$ iscsiadm --mode node --targetname " + iqn + " --op update --name node.startup --value manual\n"
)

func records(command string, portals ...string) string {
	text := "$ iscsiadm " + command + "\n"
	for _, portal := range portals {
		text += "> " + portal + ",1 " + iqn + "\n"
	}
	return text
}

func sessionsWith(portals ...string) string {
	text := "$ iscsiadm --mode session --print 0\n"
	for i, portal := range portals {
		text += fmt.Sprintf("> tcp: [%d] %s,1 %s (non-flash)\n", i+1, portal, iqn)
	}
	return text
}

func login(portal string) string {
	return "$ iscsiadm --mode node --targetname " + iqn + " --portal " + portal + " --login\n"
}

func TestOnePortalIsEnoughToActivate(t *testing.T) {
	up := newPortal(t)
	for name, c := range map[string]struct {
		configured, transcript string
		want                   error
	}{
		"the other is down":           {up, records("--mode discovery --type sendtargets --op new --op delete --portal "+up, downPortal, up) + manual + login(up), nil},
		"the configured one is down":  {downPortal, records("--mode node", downPortal, up) + manual + login(up), nil},
		"all are down":                {downPortal, records("--mode node", downPortal) + manual, storage.ErrOffline},
		"it is down, and none stored": {downPortal, "$ iscsiadm --mode node\n= 21", storage.ErrOffline},
	} {
		if err := iscsi.New(hosttest.New(t, noSessions+c.transcript), t.TempDir()).Activate(t.Context(), config(c.configured)); !errors.Is(err, c.want) {
			t.Errorf("%s: got %v, want %v", name, err, c.want)
		}
	}
}

func TestAMissingPathIsReportedAndRestored(t *testing.T) {
	first, second, root := newPortal(t), newPortal(t), t.TempDir()
	known := records("--mode node", first, second)
	one, both := sessionsWith(first)+known, sessionsWith(first, second)+known
	p, c := iscsi.New(hosttest.New(t, one+one+login(second)+"$ iscsiadm --mode session --sid 1 --rescan\n"+both+both), root), config(first)
	wantMissing := func(portal string, states ...string) {
		t.Helper()
		for i, state := range states {
			dir := filepath.Join(root, fmt.Sprint("sys/class/iscsi_session/session", i+1))
			if err := errors.Join(os.MkdirAll(dir, 0o755), os.WriteFile(dir+"/state", []byte(state+"\n"), 0o644)); err != nil {
				t.Fatal(err)
			}
		}
		got, err := p.Damage(t.Context(), c)
		if _, named, _ := strings.Cut(got, " with "); err != nil || named != portal {
			t.Errorf("with the sessions %v: got %q, %v; want %q to be missing", states, got, err, portal)
		}
	}
	wantMissing(second, "LOGGED_IN")
	if err := p.Reconnect(t.Context(), c); err != nil {
		t.Error(err)
	}
	wantMissing("", "LOGGED_IN", "LOGGED_IN")
	wantMissing(first, "FAILED", "LOGGED_IN")
}

func TestCHAPThatIsSetAfterAFailedLoginIsUsed(t *testing.T) {
	portal := newPortal(t)
	record := "$ iscsiadm --mode node --targetname " + iqn + " --portal " + portal
	discovery := records("--mode discovery --type sendtargets --op new --op delete --portal "+portal, portal) + manual
	refused := noSessions + discovery + login(portal) + "= 24\n"
	const withUser, remedy = "node.session.auth.username = n1\n", "after changing a secret there"
	for name, c := range map[string]struct{ defaults, transcript, want string }{
		"set later": {withUser, refused + record + "\n> node.session.auth.username = <empty>\n" + record + " --op delete\n" + discovery + login(portal), "<nil>"},
		"not set":   {"#" + withUser, refused, remedy},
		"the administrator's own user in the record": {withUser, refused + record + "\n> node.session.auth.username = own\n", remedy},
	} {
		root := t.TempDir()
		if err := errors.Join(os.MkdirAll(root+"/etc/iscsi", 0o755), os.WriteFile(root+"/etc/iscsi/iscsid.conf", []byte(c.defaults), 0o600)); err != nil {
			t.Fatal(err)
		}
		if err := iscsi.New(hosttest.New(t, c.transcript), root).Activate(t.Context(), config(portal)); !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("%s: got %v, want %q", name, err, c.want)
		}
	}
}
