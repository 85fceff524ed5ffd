package prune

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"etcpve/agents/storage"
)

func TestADamagedBackupDisplacesNoIntactOne(t *testing.T) {
	group := []*storage.Candidate{{Created: 5, Damaged: true}, {Created: 4, Damaged: true}, {Created: 3}, {Created: 2}, {Created: 1, Damaged: true}}
	storage.Retention{"keep-last": 1}.Decide(group, time.UTC)
	for i, want := range []storage.Mark{storage.Keep, storage.Remove, storage.Keep, storage.Remove, storage.Remove} {
		if group[i].Mark != want {
			t.Errorf("the backup of second %d has the mark %q, want %q", group[i].Created, group[i].Mark, want)
		}
	}
}

func TestPrune(t *testing.T) {
	at := func(day string) storage.Candidate {
		return storage.Candidate{ID: "s:backup/vzdump-qemu-500-2024_" + day + ".vma", VMID: 500}
	}
	protected := at("01_31-12_00_00")
	protected.Protected = true
	backups := []storage.Candidate{at("01_29-12_00_00"), at("01_29-13_00_00"), at("01_30-12_00_00"), protected, at("01_01-12_00_00"), {ID: "s:backup/vzdump-lxc-own.tgz"}}
	// What is protected is said first, whatever its name.
	mine := Marks([]storage.Candidate{{ID: "s:backup/vzdump-lxc-own.tgz", Protected: true}}, storage.Retention{"keep-last": 1}, "", 0, time.UTC)
	if mine[0].Mark != storage.Protected || mine[0].Type != "lxc" {
		t.Errorf("%+v", mine)
	}
	for _, c := range []struct {
		keep storage.Retention
		want string
	}{
		{storage.Retention{}, "own:renamed 01-12:keep 29-12:keep 29-13:keep 30-12:keep 31-12:protected"},
		{storage.Retention{"keep-all": 1, "keep-last": 1}, "own:renamed 01-12:keep 29-12:keep 29-13:keep 30-12:keep 31-12:protected"},
		{storage.Retention{"keep-last": 1}, "own:renamed 01-12:remove 29-12:remove 29-13:remove 30-12:keep 31-12:protected"},
		{storage.Retention{"keep-daily": 2}, "own:renamed 01-12:remove 29-12:remove 29-13:keep 30-12:keep 31-12:protected"},
		{storage.Retention{"keep-last": 1, "keep-weekly": 1}, "own:renamed 01-12:keep 29-12:remove 29-13:remove 30-12:keep 31-12:protected"},
		{storage.Retention{"keep-hourly": 1, "keep-daily": 1, "keep-yearly": 3}, "own:renamed 01-12:remove 29-12:remove 29-13:keep 30-12:keep 31-12:protected"},
	} {
		var got []string
		for _, b := range Marks(backups, c.keep, "", 0, time.UTC) {
			name := "own"
			if b.VMID != 0 {
				name = time.Unix(b.Created, 0).UTC().Format("02-15")
			}
			got = append(got, name+":"+string(b.Mark))
		}
		if line := strings.Join(got, " "); line != c.want {
			t.Errorf("%v: %s; want %s", c.keep, line, c.want)
		}
	}
}

func TestABackupWithoutASeriesJoinsTheNextOne(t *testing.T) {
	var backups []storage.Candidate
	for day, series := range []string{"", "former", "present", "", "present"} {
		backups = append(backups, storage.Candidate{ID: fmt.Sprintf("s:backup/vzdump-qemu-500-2024_01_1%d-00_00_00.vma", day), VMID: 500, Series: series})
	}
	var got []storage.Mark
	for _, b := range Marks(backups, storage.Retention{"keep-last": 2}, "", 0, time.UTC) {
		got = append(got, b.Mark)
	}
	if want := "[keep keep remove keep keep]"; fmt.Sprint(got) != want {
		t.Errorf("got %v, want %s", got, want)
	}
}

func TestABackupWithoutASeriesJoinsNoGuestThatWasCreatedLater(t *testing.T) {
	const sinceThe11th = "0000000001" + "00659f2f80" + "0123456789ab"
	var backups []storage.Candidate
	for day, series := range []string{"", "", sinceThe11th} {
		backups = append(backups, storage.Candidate{ID: fmt.Sprintf("s:backup/vzdump-qemu-500-2024_01_1%d-00_00_00.vma", day), VMID: 500, Series: series})
	}
	if got := Marks(backups, storage.Retention{"keep-last": 1}, "", 0, time.UTC); got[0].Mark != storage.Keep || got[1].Mark != storage.Remove {
		t.Errorf("got %+v, want the backup of the 10th kept, and that of the 11th removed", got)
	}
}
