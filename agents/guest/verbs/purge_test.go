package verbs

import "testing"

func TestAPurgedGuestIsNeitherIncludedNorExcluded(t *testing.T) {
	const before = "vzdump: one\n\tvmid 101\n\nvzdump: two\n\tall 1\n\texclude 100,101\n\nvzdump: three\n\texclude 101\n"
	const want = "vzdump: two\n\tall 1\n\texclude 100\n\nvzdump: three\n\tall 1\n"
	if got := jobsWithoutGuest(before, "101"); got != want {
		t.Errorf("got\n%swant\n%s", got, want)
	}
}
