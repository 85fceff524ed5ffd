package qemu

import (
	"errors"
	"testing"

	"etcpve/agents/qemu/live/hotplug"
)

func TestAFailedChangeNamesItsKeyOnce(t *testing.T) {
	for _, c := range []struct {
		do          hotplug.Verb
		cause, want string
	}{
		{hotplug.PlugNIC, "net0: no bridge", "net0: cannot hot-plug it: no bridge"},
		{hotplug.PlugNIC, "net1: no bridge", "net0: cannot hot-plug it: net1: no bridge"},
		{hotplug.UnplugNIC, "it is busy", "net0: cannot hot-unplug it: it is busy"},
		{hotplug.Link, "no device", "net0: set link of net0: up: no device"},
	} {
		if got := changeError(hotplug.Action{Do: c.do, Key: "net0", Value: "up"}, errors.New(c.cause)); got.Error() != c.want {
			t.Errorf("got %q, want %q", got, c.want)
		}
	}
}
