package tokenpolicy

import (
	"strings"
	"testing"
	"time"

	"etcpve/cfs/format/datacenter"
	"etcpve/cfs/format/kept"
	"etcpve/cfs/format/user"
)

type files map[string]string

func (f files) Text(path string) (string, error) { return f[path], nil }

// refusal returns why user.cfg may not get a token line, at the Unix time 1000.
func refusal(t *testing.T, tree files, line string) string {
	t.Helper()
	check, err := ForSave(tree, func() time.Time { return time.Unix(1000, 0) })
	if err != nil {
		t.Fatal(err)
	}
	if check == nil {
		return ""
	}
	for _, e := range user.CheckTokens("\n"+line+"\n", check) {
		return e.Error()
	}
	return ""
}

func TestOnlyChangedSettingsAreJudged(t *testing.T) {
	const renewable = "disallow-expiry-extension=1,allow-extension-on-regenerate=1,max-lifetime=500"
	for _, c := range []struct{ policy, line, want string }{
		{"require-expiry=1", "new:0:1", "user.cfg:2:7: token: the token-policy in datacenter.cfg requires an expiry date"},
		{"require-expiry=1", "new:99999:0", ""},
		{"require-expiry=1", "forever:0:0:a comment", ""},
		{"require-expiry=1", "limited:0:1", "requires an expiry date"},
		{"require-expiry=0", "new:0:0", ""},
		{"max-lifetime=500", "new:1500:1", ""},
		{"max-lifetime=500", "new:1501:1", "set expire to 1500 or less"},
		{"max-lifetime=500,default-to-max-lifetime=1", "new:0:1", "set expire to 1500 or less"},
		{"max-lifetime=50", "limited:1100:1:a comment", ""},
		{"disallow-expiry-extension=1", "limited:1101:1", "forbids extending"},
		{"disallow-expiry-extension=1", "limited:0:1", "forbids extending"},
		{"disallow-expiry-extension=1", "revoked:1101:1", "forbids extending"},
		{"disallow-expiry-extension=1", "limited:1099:1", ""},
		{"disallow-expiry-extension=1", "forever:99999:0", ""},
		{renewable, "limited:1200:1", "only with a new secret"},
		{renewable, "revoked:1200:1", ""},
		{renewable, "revoked:1501:1", "1500 or less"},
		{"require-privilege-separation=1", "new:0:", "requires privilege separation"},
		{"require-privilege-separation=1", "limited:1100:0", "requires privilege separation"},
		{"require-privilege-separation=1", "forever:1200:0", ""},
	} {
		tree := files{
			datacenter.File: "token-policy: " + c.policy + "\n",
			user.File:       "token:root@pam!forever:0:0:\ntoken:root@pam!limited:1100:1:\ntoken:root@pam!revoked:1100:1:\n",
			user.TokenFile:  "root@pam!forever 1\nroot@pam!limited 2\n",
		}
		if got := refusal(t, tree, "token:root@pam!"+c.line+":"); (got == "") != (c.want == "") || !strings.Contains(got, c.want) {
			t.Errorf("%s under %s: got %q, want %q", c.line, c.policy, got, c.want)
		}
	}
}

func TestTokensThatComeBackAreNotNew(t *testing.T) {
	const policy, old, other = "token-policy: require-expiry=1\n", "token:root@pam!old:0:1::", "token:root@pam!other:0:1::"
	if got := refusal(t, files{datacenter.File: policy}, old); got != "" {
		t.Errorf("the first user.cfg of a cluster is refused: %s", got)
	}
	rewritten := files{datacenter.File: policy, kept.Removed.Path(user.File): old + "\n"}
	if got := refusal(t, rewritten, old); got != "" || refusal(t, rewritten, other) == "" {
		t.Errorf("after the file was removed, want only a new token refused; the old one gives %q", got)
	}
}
