package files

import (
	"slices"
	"testing"
)

func TestTimelineFollowsMigrationsButNoEarlierGuest(t *testing.T) {
	saved := func(file, number string) version { return version{file: file, number: number, size: "1"} }
	removed := func(file, number string) version { return version{file: file, number: number, size: "removed"} }
	got := acrossMigrations("n1", []version{
		saved("n1", "9"), removed("n1", "10"), saved("n1", "30"),
		saved("n2", "2"), removed("n2", "3"), saved("n2", "10"), saved("n2", "20"), removed("n2", "30"),
	})
	if want := []version{saved("n1", "9"), saved("n2", "10"), saved("n2", "20"), saved("n1", "30")}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
