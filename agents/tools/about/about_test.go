package about

import (
	"regexp"
	"strings"
	"testing"

	"etcpve/agents/kit/host"
	"etcpve/agents/node/methods"
	"etcpve/cfs/cli"
	"etcpve/cfs/cli/clitest"
	"etcpve/cfs/layout/pvefs"
)

func TestGenerated(t *testing.T) {
	clitest.Generated(t, Version(Node{}))
	clitest.Generated(t, Report(Node{}))
}

func TestThisMachineIsDescribed(t *testing.T) {
	n := Node{Name: "n1", Methods: methods.Table(methods.Options{Tree: pvefs.At(t.TempDir()), Node: "n1", Run: host.System{}})}
	for _, c := range []struct {
		tool       *cli.Tool
		args, want string
	}{
		{Version(n), "", `^pve-manager/9\.\d+\.\d+/\w+ \(running kernel: \d\S+\)\n$`},
		{Version(n), "-v", `^pve-manager: 9\S+ \(running version: \S+\)\netcpve: ` + regexp.QuoteMeta(cli.Built().Version) + `\n(?s:.*)\nqemu-utils: \d`},
		{Report(n), "", `==== node n1 ====(?s:.*)\nLinux `},
	} {
		var out strings.Builder
		if code := c.tool.Run(t.Context(), strings.Fields(c.args), nil, &out, &out); code != 0 || !regexp.MustCompile(c.want).MatchString(out.String()) {
			t.Errorf("%s %s: exit code %d:\n%s", c.tool.Name, c.args, code, &out)
		}
	}
}
