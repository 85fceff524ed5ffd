package cli

import (
	"runtime/debug"
	"testing"
)

func TestReleaseNamesItsCommit(t *testing.T) {
	settings := []debug.BuildSetting{{Key: "vcs", Value: "git"}, {Key: "vcs.revision", Value: "b7647d5c0ffee0"},
		{Key: "vcs.time", Value: "2026-12-18T22:51:40Z"}, {Key: "vcs.modified", Value: "true"}}
	const want = "etcpve 2026.12.18.82300 (commit b7647d5c of 2026-12-18, changed since), formats and API of Proxmox VE 9.3"
	if got := released(settings).String(); got != want {
		t.Errorf("%s\nwant %s", got, want)
	}
	const stamp = "vcs.revision=b7647d5c0ffee0 vcs.time=2026-12-19T00:51:40+02:00 vcs.modified=true"
	if got := released(stamped(stamp)).String(); got != want {
		t.Errorf("from a worktree: %s\nwant %s", got, want)
	}
	if got := released(nil).String(); got != "etcpve unknown, formats and API of Proxmox VE 9.3" {
		t.Errorf("without a commit: %s", got)
	}
}
