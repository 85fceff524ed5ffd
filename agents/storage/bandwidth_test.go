package storage

import "testing"

func TestBandwidthLimit(t *testing.T) {
	value := func(v float64) *float64 { return &v }
	settings := map[string]string{"slow": "default=10,move=20", "none": "", "fast": "move=500"}
	for _, c := range []struct {
		name       string
		storages   []string
		override   *float64
		may        string
		datacenter string
		want       *float64
	}{
		{"own value before default", []string{"slow"}, nil, "", "move=5", value(20)},
		{"smallest wins", []string{"slow", "fast"}, nil, "", "", value(20)},
		{"one storage without a value", []string{"fast", "none"}, nil, "", "move=50", value(50)},
		{"no storage", nil, nil, "", "default=7", value(7)},
		{"override of one", []string{"slow", "fast"}, value(0), "/storage/slow", "", value(500)},
		{"override of all", []string{"slow"}, value(0), "/storage", "default=1", value(0)},
		{"override too high", []string{"slow"}, value(99), "", "", value(20)},
		{"right without override", []string{"slow"}, nil, "/storage", "", value(20)},
		{"nothing", []string{"none"}, nil, "", "", nil},
	} {
		got := BandwidthQuery{
			Operation: "move", Storages: c.storages, Override: c.override, Datacenter: c.datacenter,
			Can: func(path, _ string) bool { return path == c.may },
			Of:  func(id string) string { return settings[id] },
		}.Limit()
		if (got == nil) != (c.want == nil) || got != nil && *got != *c.want {
			t.Errorf("%s: %v", c.name, got)
		}
	}
}
