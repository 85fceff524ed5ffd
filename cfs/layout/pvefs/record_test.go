package pvefs

import (
	"strings"
	"testing"
)

type counts struct {
	ByName map[string]int `json:"counts,omitempty"`
}

var countsRecord = Record[counts]{Name: "priv/counts", Format: 2, Remedy: "delete it", Upgrade: func(c *counts) {
	if c.ByName == nil {
		c.ByName = map[string]int{}
	}
}}

func TestAnEditOfARecordKeepsWhatItCannotRead(t *testing.T) {
	for _, c := range []struct{ before, after, failure string }{
		{"", `{"format":2,"counts":{"a":1}}` + "\n", ""},
		{"\r\n", `{"format":2,"counts":{"a":1}}` + "\n", ""},
		{`{"format":1,"counts":{"a":4}}`, `{"format":2,"counts":{"a":5}}` + "\n", ""},
		{`{"format":3,"counts":[]}`, "", "priv/counts: format 3 is that of a newer release; upgrade this node"},
		{`{"version":3}`, "", "priv/counts: format 3 is that of a newer release; upgrade this node"},
		{`{"format":"3"}`, "", "priv/counts is damaged; delete it: "},
		{`{"format":2,"counts":[]}`, "", "priv/counts is damaged; delete it: "},
		{`{"format":2,"cou`, "", "priv/counts is damaged; delete it: "},
	} {
		tree := At(t.TempDir())
		if c.before != "" {
			if err := tree.Mkdir("priv"); err != nil {
				t.Fatal(err)
			}
			if err := tree.Save(countsRecord.Name, []byte(c.before)); err != nil {
				t.Fatal(err)
			}
		}
		err := countsRecord.Edit(t.Context(), tree, func(c *counts) error { c.ByName["a"]++; return nil })
		if (err != nil) != (c.failure != "") || err != nil && !strings.HasPrefix(err.Error(), c.failure) {
			t.Errorf("%q: got the error %v, want %q", c.before, err, c.failure)
		}
		if c.failure != "" {
			c.after = c.before
		}
		if got, _ := tree.Text(countsRecord.Name); got != c.after {
			t.Errorf("%q: the file has %q, want %q", c.before, got, c.after)
		}
	}
}

func TestARecordThatStaysTheSameIsNotWritten(t *testing.T) {
	tree := At(t.TempDir())
	err := countsRecord.Edit(t.Context(), tree, func(*counts) error { return nil })
	if all, _ := tree.ReadDir("."); err != nil || len(all) > 0 {
		t.Errorf("got %v and the files %v, want none", err, all)
	}
}

func TestTheLayoutOfARecord(t *testing.T) {
	r := Record[counts]{Format: 1, FormatKey: "version", Indent: " ", OmitsNewline: true}
	if got, want := string(r.Encode(counts{})), "{\n \"version\": 1\n}"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
