package backupcron

import (
	"fmt"
	"strings"
	"testing"

	"etcpve/cfs/format/calendar"
)

func TestCronLinesBecomeJobs(t *testing.T) {
	for line, want := range map[string]string{
		"30 2 * * 6           root vzdump 100 101 --quiet 1 --mode snapshot --mailto a@example.org": "map[enabled:[1] mailto:[a@example.org] mode:[snapshot] quiet:[1] schedule:[sat 02:30] vmid:[100,101]]",
		"0 0 * * * root #vzdump --all --maxfiles 3":                                                 "map[all:[1] enabled:[0] prune-backups:[keep-last=3] schedule:[00:00]]",
		"0 */12 * * 5-7 root /usr/bin/vzdump -quiet 100 >/dev/null 2>&1":                            "map[enabled:[1] quiet:[1] schedule:[fri,sat,sun 00,12:00] vmid:[100]]",
		"@monthly root vzdump 100 --exclude-path '/a b;' --exclude-path=/c":                         "map[enabled:[1] exclude-path:[/a b; /c] schedule:[*-01 00:00] vmid:[100]]",
		"0 1 * * * root vzdump 100 && sync":                                                         "need a shell",
		"0 1 * * * root vzdump 100 --size 5":                                                        "unknown option 'size'",
		"0 1 * * * root vzdump 100 --mode fast":                                                     "mode: ",
		"0 24 * * * root vzdump 100":                                                                "'24' is not within 0-23",
		"0 1 * * * joe vzdump 100":                                                                  "expected 'MINUTE",
	} {
		all, problems := Parse("# comment\nPATH=\"/bin\"\n\n" + line + "\n")
		got := fmt.Sprint(problems)
		if len(all) == 1 {
			got = fmt.Sprint(all[0].Values)
			if _, err := calendar.Parse(all[0].Values["schedule"][0]); err != nil {
				t.Errorf("%s: %v", line, err)
			}
		}
		if !strings.Contains(got, want) || len(all)+len(problems) != 1 {
			t.Errorf("%s:\ngot  %s\nwant %s", line, got, want)
		}
	}
}

func TestAPurgedGuestLeavesTheCronFile(t *testing.T) {
	const before = "# mine\n0 1 * * * root vzdump 101\n0 2 * * * root vzdump 100 101 --mode stop\n0 3 * * * root #vzdump --exclude 101\n0 4 * * *  root vzdump   1010\n"
	const want = "# mine\n0 2 * * * root vzdump 100 --mode stop\n0 3 * * * root #vzdump --all 1\n0 4 * * *  root vzdump   1010\n"
	if got := Edit(before, func(j Job) bool { return RemoveGuest(j.Values, "101") }); got != want {
		t.Errorf("got\n%swant\n%s", got, want)
	}
}
