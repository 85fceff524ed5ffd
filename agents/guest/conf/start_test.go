package conf

import "testing"

func TestAPlannedStartYieldsToTasks(t *testing.T) {
	const planned = "cores: 2\n"
	f := newFiles(t, planned)
	f.Locks = t.TempDir()
	check := func(when string, want bool) {
		t.Helper()
		if got := f.MayStart(100, []byte(planned)); got != want {
			t.Errorf("%s: may start: %t", when, got)
		}
	}
	check("without a task", true)
	first, err := f.DeferStart(t.Context(), 100)
	must(t, err)
	second, err := f.DeferStart(t.Context(), 100)
	must(t, err)
	first()
	check("with one of two tasks left", false)
	second()
	check("after both", true)
	f.write(t, f.Path(100), planned+"lock: backup\n")
	check("locked since the plan", false)
}
