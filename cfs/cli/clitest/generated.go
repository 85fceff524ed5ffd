package clitest

import (
	"os"
	"testing"

	"etcpve/cfs/cli"
	"etcpve/fixtures/generated"
)

// Generated fails if the man page of a tool, or its completion for a shell, differs from its
// table of commands. With -update it rewrites them.
func Generated(t *testing.T, tool *cli.Tool) {
	t.Helper()
	page := tool.Name + ".1"
	if _, err := os.Stat(generated.Path(t, "man/"+page)); err != nil {
		page = tool.Name + ".8"
	}
	generated.ManPart(t, page, "commands", commandList(tool))
	shells := cli.Completions(tool.Name)
	generated.File(t, "contrib/completion/"+tool.Name, shells["bash"])
	generated.File(t, "contrib/completion/_"+tool.Name, shells["zsh"])
	generated.File(t, "contrib/completion/"+tool.Name+".fish", shells["fish"])
}
