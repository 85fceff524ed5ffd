package matcher

import (
	"strings"
	"testing"
	"time"
)

// failedBackup is on a Friday.
var failedBackup = Event{Severity: "error", Time: time.Date(2027, 1, 8, 9, 30, 0, 0, time.UTC), Fields: map[string]string{"type": "vzdump", "hostname": "n1"}}

const yes, no = `{"constant":true}`, `{"constant":false}`

func TestExpressions(t *testing.T) {
	calendar := func(schedule string) string { return `{"match":{"type":"calendar","schedule":"` + schedule + `"}}` }
	for written, want := range map[string]bool{
		yes:                                    true,
		no:                                     false,
		`{"not":` + no + `}`:                   true,
		`{"all-of":[` + yes + `,` + no + `]}`:  false,
		`{"all-of":[` + yes + `,` + yes + `]}`: true,
		`{"any-of":[` + no + `,` + yes + `]}`:  true,
		`{"any-of":[` + no + `]}`:              false,
		`{"one-of":[` + no + `,` + yes + `]}`:  true,
		`{"one-of":[` + yes + `,` + yes + `,` + yes + `]}`: false,

		`{"match":{"type":"severity","severities":["warning","error"]}}`:       true,
		`{"match":{"type":"severity","severities":["info"]}}`:                  false,
		`{"match":{"type":"field","field":"type","values":["acme","vzdump"]}}`: true,
		`{"match":{"type":"field","field":"type","values":["vz"]}}`:            false,
		`{"match":{"type":"field","field":"hostname","regex":"^n\\d|<&>"}}`:    true,
		`{"match":{"type":"field","field":"job-id","regex":""}}`:               false,

		calendar("mon..fri 8:00-17:00"): true,
		calendar("Friday 9:30 - 9:31"):  true,
		calendar("thu..mon9-10"):        true,
		calendar("sat..thu 0-24"):       false,
		calendar("sun,fri 8:00-9:30"):   false,
	} {
		x, err := Parse(written)
		if err != nil {
			t.Errorf("%s: %v", written, err)
			continue
		}
		if got := x.Matches(failedBackup); got != want || x.String() != written {
			t.Errorf("%s: got %t and the text %s, want %t and the same text", written, got, x, want)
		}
	}
}

func TestInvalidExpressionsAreExplained(t *testing.T) {
	for written, want := range map[string]string{
		`severity=error`:                         "expected JSON",
		yes + yes:                                "expected JSON",
		`null`:                                   "exactly one of",
		`[]`:                                     "exactly one of",
		`{"not":{}}`:                             "exactly one of",
		`{"any-of":[null]}`:                      "exactly one of",
		`{"constant":true,"not":` + no + `}`:     "exactly one of",
		`{"not":{"none-of":[` + yes + `]}}`:      "unknown name 'none-of' at /not/none-of",
		`{"constant":1}`:                         "the value at /constant has the wrong type",
		`{"all-of":[]}`:                          "at least one",
		`{"match":{"type":"weather"}}`:           "unknown match type 'weather'",
		`{"match":{"type":"field","field":"a"}}`: "either values or regex",
		`{"match":{"type":"field","field":"a","values":[]}}`:                "either values or regex",
		`{"match":{"type":"field","field":"a","values":["b"],"regex":"b"}}`: "either values or regex",
		`{"match":{"type":"field","field":"a","regex":"("}}`:                "missing closing )",
		`{"match":{"type":"severity","severities":[]}}`:                     "a list of severities",
		`{"match":{"type":"severity","severities":["fatal"]}}`:              "unknown severity 'fatal'",
		`{"match":{"type":"calendar","schedule":"sun 8-99"}}`:               "such as mon..fri",
		`{"match":{"type":"calendar","schedule":"22-6"}}`:                   "split it at midnight",
	} {
		if _, err := Parse(written); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", written, err, want)
		}
	}
}

func TestSimpleKeysBecomeAnExpression(t *testing.T) {
	type values = map[string][]string
	const isInfo, isBackup = `{"match":{"type":"severity","severities":["info"]}}`, `{"match":{"type":"field","field":"type","values":["acme","vzdump"]}}`
	for _, c := range []struct {
		values  values
		want    string
		matches bool
	}{
		{nil, yes, true},
		{values{"invert-match": {"1"}}, yes, true},
		{values{"match-severity": {"info"}, "match-field": {"exact:type=acme, vzdump"}}, `{"all-of":[` + isBackup + `,` + isInfo + `]}`, false},
		{values{"match-severity": {"info"}, "mode": {"any"}, "invert-match": {"1"}}, `{"not":{"any-of":[` + isInfo + `]}}`, true},
		{values{"match-severity": {"info"}, Key: {yes}}, yes, true},
	} {
		x, err := Of(c.values)
		if err != nil || x.String() != c.want || x.Matches(failedBackup) != c.matches {
			t.Errorf("%v: got %v, %v; want %s, which gives %t", c.values, x, err, c.want, c.matches)
		}
	}
}

func FuzzParse(f *testing.F) {
	f.Add(`{"one-of":[{"not":{"match":{"type":"calendar","schedule":"mon..fri 8-17"}}},{"match":{"type":"field","field":"a","regex":"b"}}]}`)
	f.Fuzz(func(t *testing.T, written string) {
		x, err := Parse(written)
		if err != nil {
			return
		}
		again, err := Parse(x.String())
		if err != nil || again.Matches(failedBackup) != x.Matches(failedBackup) {
			t.Errorf("%q is written as %q, which means something else: %v", written, x, err)
		}
	})
}
