package pinning

import (
	"testing"

	"etcpve/agents/network/methods"
	"etcpve/cfs/cli/clitest"
)

func TestGeneratedTextsAreCurrent(t *testing.T) {
	clitest.Generated(t, New("n1", methods.Table(methods.Options{})))
}
