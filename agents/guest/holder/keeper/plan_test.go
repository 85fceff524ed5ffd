package keeper

import (
	"testing"

	"etcpve/cfs/format/holding"
)

func TestNextVerb(t *testing.T) {
	mine := holding.Record{Node: "n1", State: holding.Running}
	parked := holding.Record{Node: "n1", State: holding.Stopped}
	theirs := holding.Record{Node: "n2", State: holding.Running}
	alive, due := observed{Local: Local{Alive: true}}, observed{Local: Local{Alive: true}, due: true}
	arriving := observed{Local: Local{Alive: true, Arriving: true}}
	for _, c := range []struct {
		name string
		d    desired
		o    observed
		want verb
	}{
		{"off and free", desired{home: true}, observed{}, ""},
		{"runs without a record", desired{home: true}, alive, hold},
		{"stray without a record", desired{}, alive, hold},
		{"arrives from an older node", desired{}, arriving, ""},
		{"runs", desired{record: mine, home: true}, due, ""},
		{"has another disk", desired{record: mine, home: true}, observed{Local: Local{Alive: true, Volumes: []string{"a:b"}}}, hold},
		{"runs without a file", desired{record: mine}, due, ""},
		{"starts", desired{record: mine, home: true}, observed{Local: Local{Busy: true}}, ""},
		{"has stopped", desired{record: mine, home: true}, observed{}, release},
		{"has stopped with a stale lock", desired{record: mine, home: true, lock: "migrate"}, observed{}, release},
		{"is off for a migration", desired{record: mine, home: true, lock: "migrate"}, observed{taskAtWork: true}, ""},
		{"is about to be moved", desired{record: parked, home: true}, observed{renaming: true}, ""},
		{"is about to return on another node after its deletion", desired{record: parked}, observed{renaming: true}, ""},

		{"moved", desired{record: mine, displaced: true}, due, migrate},
		{"moved, failed", desired{record: mine, displaced: true}, alive, ""},
		{"moved during a backup", desired{record: mine, displaced: true, lock: "backup"}, due, ""},
		{"moved to an offline node", desired{record: mine, displaced: true, obstacle: "offline"}, due, explain},
		{"moved, stopped, shared disks", desired{record: mine, displaced: true}, observed{}, release},
		{"moved, stopped, local disks", desired{record: mine, displaced: true, bound: true}, observed{}, park},
		{"moved, parked", desired{record: parked, displaced: true, bound: true}, observed{due: true}, migrate},
		{"moved, to be restarted", desired{record: mine, displaced: true, wanted: true}, observed{restarting: true}, ""},
		{"handed over before its file", desired{record: parked, displaced: true, lock: "migrate"}, observed{}, ""},

		{"renamed", desired{record: holding.Record{Node: "n1", RunsAs: 1}, home: true, aliasRuns: true}, observed{}, ""},
		{"renamed and stopped", desired{record: holding.Record{Node: "n1", RunsAs: 1}, home: true}, observed{}, release},
		{"renamed back", desired{record: holding.Record{Node: "n1", RunsAs: 1}, aliasRuns: true}, observed{}, release},

		{"held elsewhere", desired{record: theirs, home: true}, observed{}, ""},
		{"incoming migration", desired{record: theirs}, arriving, ""},
		{"abandoned migration", desired{record: theirs}, observed{Local: arriving.Local, abandoned: true}, yield},
		{"outgoing migration", desired{record: theirs}, observed{Local: Local{Alive: true}, taskAtWork: true}, ""},
		{"taken over", desired{record: theirs}, alive, yield},
		{"record may be stale", desired{record: theirs, home: true}, alive, challenge},
		{"holder has not answered", desired{record: holding.Record{Node: "n2", Rival: "n1"}, home: true}, alive, ""},
		{"holder runs it", desired{record: holding.Record{Node: "n2", Rival: "n1", Confirmed: true}, home: true}, alive, yield},
		{"challenged", desired{record: holding.Record{Node: "n1", State: holding.Running, Rival: "n2"}}, alive, confirm},
		{"challenged, stale", desired{record: holding.Record{Node: "n1", State: holding.Running, Rival: "n2"}, displaced: true}, observed{}, release},
	} {
		if got := nextVerb("n1", c.d, c.o); got != c.want {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
	}
}
