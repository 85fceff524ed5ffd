package status

import (
	"encoding/json"
	"strings"
	"testing"

	"etcpve/cfs/format/clusterlog"
)

func TestAFloodDisplacesOnlyItsOwnKind(t *testing.T) {
	var l Log
	l.Add(LogEntry{Tag: clusterlog.Access, Message: "granted"})
	for range 5000 {
		l.Add(LogEntry{Time: 1, Tag: clusterlog.FailedLogin, Message: "authentication failure"})
	}
	if shown := string(l.JSON("")); !strings.Contains(shown, "granted") || strings.Count(shown, `"uid"`) != clusterlog.Shown {
		t.Errorf("want 49 failures and the grant, got\n%s", shown)
	}
	for range 5000 {
		l.Add(LogEntry{Time: 2, Tag: clusterlog.Task, Message: "starting task"})
	}
	if all := l.Entries(); all[0].Message != "granted" || len(all) > 3000 {
		t.Errorf("%d entries, the oldest is %+v; want the grant in a bounded log", len(all), all[0])
	}
}

func TestALongEntryIsCutBetweenEscapes(t *testing.T) {
	var l Log
	for pad := range 7 {
		l.Add(LogEntry{Message: strings.Repeat("x", pad) + strings.Repeat("ä\"\n", MaxLogEntry)})
	}
	if !json.Valid(l.JSON("")) {
		t.Error(".clusterlog is no valid JSON")
	}
}
