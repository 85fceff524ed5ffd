package storage

import (
	"slices"
	"testing"
)

func TestAStorageWithAnUnknownValueWorksAndPrunesNothing(t *testing.T) {
	all, _ := ParseConfigs("dir: local\n\tpath /a\n\tcontent backup,future\n\tpreallocation future\n\tprune-backups keep-last=1\n")
	s := all[0]
	if !s.Enabled() || s.Retention() != "keep-all=1" || s.Preallocation() != "metadata" {
		t.Errorf("got %+v with the retention %s", s, s.Retention())
	}
	if got, want := s.Content(), []string{Backup, Images, Rootdir}; !slices.Equal(got, want) {
		t.Errorf("got the content %v, want %v", got, want)
	}
}
