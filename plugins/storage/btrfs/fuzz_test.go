package btrfs

import (
	"bufio"
	"strings"
	"testing"
)

// FuzzSendStream checks that the subvolume of a stream stays in its directory, and can be renamed.
func FuzzSendStream(f *testing.F) {
	const head = "btrfs-stream\x00\x01\x00\x00\x00" + "\x08\x00\x00\x00\x01\x00\x00\x00\x00\x00" + "\x0f\x00\x04\x00"
	f.Add(head + "disk and more")
	f.Add(head + "../x")
	f.Add(strings.Replace(head, "\x04", "\x01", 1) + "/ and more")
	f.Fuzz(func(t *testing.T, stream string) {
		name, err := incoming(bufio.NewReaderSize(strings.NewReader(stream), peeked))
		if err == nil && (name == "" || name == "." || name == ".." || strings.Contains(name, "/")) {
			t.Errorf("got the subvolume name %q, want an error", name)
		}
		changed, err := renamed(strings.NewReader(stream), "other")
		if err != nil {
			return
		}
		if name, err := incoming(bufio.NewReaderSize(changed, peeked)); name != "other" {
			t.Errorf("got %q and %v after renaming, want \"other\"", name, err)
		}
	})
}
