package zfspool_test

import (
	"errors"
	"io"
	"slices"
	"strings"
	"testing"

	"etcpve/agents/kit/host/hosttest"
	"etcpve/agents/storage"
	"etcpve/plugins/storage/zfspool"
)

func TestCommandsOfReplication(t *testing.T) {
	const set, state = "tank/vms/vm-100-disk-0", "__replicate_100-0_5__"
	p, c := zfspool.New(hosttest.New(t, `
$ zfs list -Hp -d 1 -t snapshot -s createtxg -o name,guid `+set+`
> `+set+"@one\t11\n> "+set+"@"+state+"\t22"+`
$ zfs get -Hp -o value encryption `+set+`
> off
$ zfs send -p -i `+set+`@one `+set+`@`+state+`
$ zfs get -Hp -o value encryption tank/vms
> off
$ zfs recv -u `+set+`
$ zfs rollback -r `+set+`@one
$ zfs recv -u -F `+set+`
$ zfs list -Hp -d 1 -t snapshot -s createtxg -o name `+set+`
> `+set+"@one\n> "+set+"@"+state+`
$ zfs destroy `+set+`@`+state+`
$ zfs rollback `+set+`@one
`)), config()
	v, err := p.Parse("vm-100-disk-0")
	if err != nil {
		t.Fatal(err)
	}
	got, err := p.SnapshotIDs(t.Context(), c, v)
	if want := []storage.SnapshotID{{Name: "one", ID: "11"}, {Name: state, ID: "22"}}; err != nil || !slices.Equal(got, want) {
		t.Errorf("got %v, %v; want %v", got, err, want)
	}
	if err := errors.Join(
		p.SendSnapshot(t.Context(), c, v, "one", state, io.Discard),
		p.ReceiveSnapshot(t.Context(), c, v, "", "one", strings.NewReader("")),
		p.ReceiveSnapshot(t.Context(), c, v, "one", state, strings.NewReader("")),
		p.Rollback(t.Context(), c, v, "one"), // the job's snapshot is not in its way
	); err != nil {
		t.Error(err)
	}
}

func TestReplicationOfEncryptedDatasets(t *testing.T) {
	p, c := zfspool.New(hosttest.New(t, `
$ zfs get -Hp -o value encryption tank/vms/vm-100-disk-0
> aes-256-gcm
$ zfs send tank/vms/vm-100-disk-0@one
$ zfs get -Hp -o value encryption tank/vms
> aes-256-gcm
$ zfs recv -u -x encryption tank/vms/vm-100-disk-0
$ zfs get -Hp -o value encryption tank/vms/subvol-101-disk-0
> aes-256-gcm
`)), config()
	disk, e1 := p.Parse("vm-100-disk-0")
	subvolume, e2 := p.Parse("subvol-101-disk-0")
	if err := errors.Join(e1, e2,
		p.SendSnapshot(t.Context(), c, disk, "", "one", io.Discard),
		p.ReceiveSnapshot(t.Context(), c, disk, "", "one", strings.NewReader("")),
	); err != nil {
		t.Error(err)
	}
	if err := p.SendSnapshot(t.Context(), c, subvolume, "", "one", io.Discard); err == nil || !strings.Contains(err.Error(), "encrypted") {
		t.Errorf("a container volume would lose its quota, but the answer is %v", err)
	}
}
