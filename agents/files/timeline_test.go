package files

import (
	"slices"
	"testing"

	"etcpve/agents/kit/guests/history"
)

func TestTimelineFollowsMigrationsButNoEarlierGuest(t *testing.T) {
	saved := func(file string, index uint64) history.Version { return history.Version{File: file, Index: index} }
	removed := func(file string, index uint64) history.Version {
		return history.Version{File: file, Index: index, Removed: true}
	}
	got := acrossMigrations("n1", 9, []history.Version{
		saved("n1", 9), removed("n1", 10), saved("n1", 30),
		saved("n2", 2), removed("n2", 3), saved("n2", 10), saved("n2", 20), removed("n2", 30),
	})
	if want := []history.Version{saved("n1", 9), saved("n2", 10), saved("n2", 20), saved("n1", 30)}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
