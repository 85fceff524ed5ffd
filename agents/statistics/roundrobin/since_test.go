package roundrobin

import (
	"fmt"
	"testing"
	"time"

	"etcpve/agents/kit/sample"
	"etcpve/cfs/format/schema"
)

func TestSamplesOfAnEarlierGuestAreHidden(t *testing.T) {
	needRRDtool(t)
	f, now := &Files{Dir: t.TempDir()}, time.Now().Unix()/60*60
	const key = sample.GuestForm + "/100"
	for at := now - 600; at <= now; at += 10 {
		f.Add([]sample.Row{{Key: key, Time: at, Values: []string{"2"}}}, time.Unix(at, 0))
	}
	if err := f.Flush(t.Context()); err != nil {
		t.Fatal(err)
	}
	asked := schema.Values{"timeframe": "hour", sample.Since: fmt.Sprint(now - 190)}
	rows, err := f.History(t.Context(), key, asked)
	if err != nil {
		t.Fatal(err)
	}
	var known []int64
	for _, row := range rows.([]map[string]any) {
		if row["maxcpu"] != nil {
			known = append(known, row["time"].(int64)-now)
		}
	}
	if got, want := fmt.Sprint(known), "[-120 -60 0]"; got != want {
		t.Errorf("rows with values at %s, want %s", got, want)
	}
	asked["ds"] = "maxcpu"
	if _, err := f.History(t.Context(), key, asked); err != nil {
		t.Error(err)
	}
}
