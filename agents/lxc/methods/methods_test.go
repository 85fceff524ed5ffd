package methods

import (
	"testing"

	guests "etcpve/agents/guest/methods"
	"etcpve/agents/kit/method/methodtest"
)

func TestGoldenMethods(t *testing.T) {
	methodtest.Check(t, Table(guests.Domain{}, ""), map[string]string{
		"PUT" + one + "/config: restart": "a key of our own",
		"PUT" + one + "/resize: needs":   "any of one privilege is that privilege",
	})
}
