package baseline

import (
	"errors"
	"testing"

	"etcpve/cfs/format/rules/attachment"
	"etcpve/cfs/layout/pvefs"
)

func TestOnlyAGuestsOwnBaselineCounts(t *testing.T) {
	for _, c := range []struct {
		text            string
		hasFiles, fails bool
	}{
		{`{"format":1,"guest":"A","volumes":{"v":{"has-files":true}}}`, true, false},
		{`{"format":1,"guest":"B","volumes":{"v":{"has-files":true}}}`, false, false},
		{`{"format":2,"guest":"A"}`, false, true},
		{`{"format":1,"gu`, false, true},
	} {
		tree := pvefs.At(t.TempDir())
		written := errors.Join(tree.MkdirAll(attachment.BaselineDir), tree.Save(attachment.BaselineDir+"/100", []byte(c.text)))
		got, err := load(tree, 100, "A")
		if written != nil || got["v"].HasFiles != c.hasFiles || (err != nil) != c.fails {
			t.Errorf("got %v and %v, want %+v", got, errors.Join(written, err), c)
		}
	}
}
