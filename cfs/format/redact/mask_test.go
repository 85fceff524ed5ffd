package redact

import (
	"strings"
	"testing"
)

const container = "nodes/n1/lxc/100.conf"

func TestHiddenSecretsReturnIntoAnEditedText(t *testing.T) {
	for _, c := range []struct{ path, content, hidden, from, to string }{
		{"datacenter.cfg", "keyboard: de\nhttp_proxy: http://joe:s3cret@proxy:3128\n", "keyboard: de\nhttp_proxy: http://***@proxy:3128\n", "de", "fr"},
		{"storage.cfg", "cifs: a\n\toptions user=u,password=one\n\ncifs: b\n\toptions user=v,password=two\n",
			"cifs: a\n\toptions user=u,password=***\n\ncifs: b\n\toptions user=v,password=***\n", "user=v", "vers=3,user=w"},
		{"domains.cfg", "ldap: a\n\ttfa type=yubico,key=s3cret,id=1\n", "ldap: a\n\ttfa type=yubico,key=***,id=1\n", "id=1", "id=2"},
		{"notifications.cfg", "webhook: a\n\turl https://chat/t0ken\n\theader name=A,value=YQ==\n\theader name=B,value=Yg==\n\tmethod post\n",
			"webhook: a\n\turl ***\n\theader name=A,value=***\n\theader name=B,value=***\n\tmethod post\n", "post", "put"},
		{"user.cfg", "user:a@pve:1:0:::::SECRETKEY:\nuser:b@pve:1:0:::::x:\n", "user:a@pve:1:0:::::***:\nuser:b@pve:1:0:::::x:\n", "a@pve:1", "a@pve:0"},
		{container, "#see https://wiki/?p=1\nlxc.environment.runtime: TZ=UTC\nlxc.environment.runtime: DB_PASS=new\n\n[old]\nlxc.environment.runtime: DB_PASS=old\n",
			"#see https://wiki/?p=1\nlxc.environment.runtime: TZ=UTC\nlxc.environment.runtime: DB_PASS=***\n\n[old]\nlxc.environment.runtime: DB_PASS=***\n", "UTC", "CET"},
		{"nodes/n1/qemu-server/100.conf", "cipassword: s3cret\nname: a\n", "cipassword: **********\nname: a\n", "name: a", "name: b"},
	} {
		if got := Hide(c.path, c.content); got != c.hidden {
			t.Errorf("%s: got %q, want %q", c.path, got, c.hidden)
		}
		got := Reveal(c.path, strings.Replace(c.hidden, c.from, c.to, 1), c.content)
		if want := strings.Replace(c.content, c.from, c.to, 1); got != want || CheckMasks(c.path, got, c.content) != nil {
			t.Errorf("%s: sent back: got %q, want %q", c.path, got, want)
		}
	}
}

func TestAMaskDoesNotTakeItsSecretElsewhere(t *testing.T) {
	for _, c := range []struct{ path, content, from, to string }{
		{"datacenter.cfg", "http_proxy: http://joe:s3cret@proxy\n", "@proxy", "@other"},
		{"storage.cfg", "cifs: a\n\toptions password=s3cret\n", "cifs: a", "cifs: b"},
		{"notifications.cfg", "webhook: a\n\theader name=A,value=s3cret\n", "name=A", "name=Accept-Language"},
		{container, "lxc.environment.runtime: DB_PASS=s3cret\n", "DB_PASS", "TOKEN"},
	} {
		got := Reveal(c.path, strings.Replace(Hide(c.path, c.content), c.from, c.to, 1), c.content)
		if strings.Contains(got, "s3cret") || len(CheckMasks(c.path, got, c.content)) != 1 {
			t.Errorf("%s: got %q, want the mask left and refused", c.path, got)
		}
	}
}

func TestTheStatusOfAGuestIsMasked(t *testing.T) {
	const status = "state: pending\ncurrent: cipassword: s3cret\ncurrent: lxc: lxc.environment.runtime: TZ=UTC; lxc.environment.runtime: TOKEN=a; s3cret\n"
	const want = "state: pending\ncurrent: cipassword: ***\ncurrent: lxc: lxc.environment.runtime: TZ=UTC; lxc.environment.runtime: TOKEN=***\n"
	if got := Hide(container, status); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestAnExportLacksThePasswordAmongMountOptions(t *testing.T) {
	const content, exported = "cifs: a\n\toptions username=u,password=s3cret,vers=3\n", "cifs: a\n\toptions username=u,vers=3\n"
	if got := Remove("storage.cfg", content); got != exported {
		t.Errorf("got %q, want %q", got, exported)
	}
	for _, sent := range []string{exported, Hide("storage.cfg", content)} {
		if got := Restore("storage.cfg", sent, content); got != content {
			t.Errorf("%q restored: got %q, want %q", sent, got, content)
		}
	}
}
