package remote

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"etcpve/agents/kit/method"
)

func TestRootApprovesExactLinesForItsOwnTokens(t *testing.T) {
	const approved = "args: -smbios type=2\nscsi0: store:100/vm-100-disk-0.raw\nscsi1: /dev/disk/by-id/a,shared=1\n"
	for _, c := range []struct{ user, conf, want string }{
		{"root@pam", "args: -smbios type=2\nscsi1: /dev/disk/by-id/a,shared=1\n", ""},
		{"ann@pve", "args: -smbios type=2\n", "only root can set 'args'"},
		{"root@pam", "args: -drive file=/dev/sda\n", "only root can set 'args'"},
		{"root@pam", "args: -smbios type=2\nhookscript: store:snippets/x\n", "only root can set 'hookscript'"},
		{"root@pam", "scsi1: /dev/sda,shared=1\n", "did not send"},
		{"root@pam", "scsi0: store:100/vm-100-disk-0.raw\n", "did not send"},
	} {
		s := newSession(t)
		s.verbs.As = func(string) (*method.Call, error) {
			return &method.Call{Caller: method.Caller{User: c.user, Token: "move"}, Rights: sender{}}, nil
		}
		must(t, os.MkdirAll(s.Tree.Path(filepath.Dir(admissionPath(500))), 0o700))
		s.write(t, admissionPath(500), approved)
		_, err := s.answer(t.Context(), command{Cmd: cmdConfig, Conf: c.conf})
		if (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s sends %q: got %v, want %q", c.user, c.conf, err, c.want)
		}
	}
}
