package consensus

import (
	"fmt"
	"testing"

	"go.etcd.io/raft/v3/raftpb"
)

func TestOnlyWhatContinuesIsMerged(t *testing.T) {
	type list = []*raftpb.Message
	log := []*raftpb.Entry{{}, {}, {}, {Data: make([]byte, messageBytes+1)}}
	second := log[1]
	app := func(to, term, after, commit uint64, entries ...*raftpb.Entry) *raftpb.Message {
		return &raftpb.Message{Type: raftpb.MsgApp.Enum(), To: &to, Term: &term, Index: &after, Commit: &commit, Entries: entries}
	}
	answer := func(index uint64, reject bool) *raftpb.Message {
		return &raftpb.Message{Type: raftpb.MsgAppResp.Enum(), Index: &index, Reject: &reject}
	}
	for name, c := range map[string]struct {
		in   list
		want string // to:index+entries@commit
	}{
		"entries and commit": {list{app(2, 1, 5, 4, log[:1]...), app(3, 1, 5, 4, log[0]), app(2, 1, 6, 4, log[2]), app(2, 1, 7, 5)}, "2:5+2@5 3:5+1@4 "},
		"sent again":         {list{app(2, 1, 5, 4, log[0]), app(2, 1, 5, 4, log[0])}, "2:5+1@4 2:5+1@4 "},
		"another term":       {list{app(2, 1, 5, 4, log[0]), app(2, 2, 6, 4, log[1])}, "2:5+1@4 2:6+1@4 "},
		"too large":          {list{app(2, 1, 5, 4, log[0]), app(2, 1, 6, 4, log[3])}, "2:5+1@4 2:6+1@4 "},
		"confirmations":      {list{answer(5, false), answer(7, false), answer(9, true), answer(9, false), answer(8, false)}, "0:7+0@0 0:9+0@0 0:9+0@0 0:8+0@0 "},
	} {
		got := ""
		for _, m := range merged(c.in) {
			got += fmt.Sprintf("%d:%d+%d@%d ", m.GetTo(), m.GetIndex(), len(m.GetEntries()), m.GetCommit())
		}
		if got != c.want {
			t.Errorf("%s: %s, want %s", name, got, c.want)
		}
	}
	if log[1] != second {
		t.Error("the log was written to")
	}
}
