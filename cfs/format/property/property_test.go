package property

import (
	"errors"
	"fmt"
	"testing"
)

func TestSplitKeepsOrderAndPlace(t *testing.T) {
	parts, err := Split("local:100/a.raw, ,size=32G,opts=a=b")
	want := String{{"", "local:100/a.raw", 1}, {"size", "32G", 19}, {"opts", "a=b", 28}}
	if err != nil || len(parts) != len(want) {
		t.Fatalf("parts %v, %v", parts, err)
	}
	for i, part := range parts {
		if part != want[i] {
			t.Errorf("part %v, want %v", part, want[i])
		}
	}
	if got := parts.String(); got != "local:100/a.raw,size=32G,opts=a=b" {
		t.Errorf("joined %q", got)
	}
}

func TestSplitRefusesHalfAPair(t *testing.T) {
	for text, column := range map[string]int{"a=b,=c": 5, "a=": 1, "x,y=": 3} {
		_, err := Split(text)
		if syntax, ok := errors.AsType[*SyntaxError](err); !ok || syntax.Column != column {
			t.Errorf("%q: error %v at %v, want column %d", text, err, syntax, column)
		}
	}
}

func FuzzSplit(f *testing.F) {
	f.Add("v,a=b,,c=d=e")
	f.Fuzz(func(t *testing.T, s string) {
		parts, err := Split(s)
		if err != nil {
			return
		}
		again, err := Split(parts.String())
		if err != nil || again.String() != parts.String() {
			t.Errorf("%q reads as %q, then as %q, %v", s, parts, again, err)
		}
	})
}

func TestGet(t *testing.T) {
	parts, err := Split("v,b=1")
	if err != nil {
		t.Fatal(err)
	}
	for key, want := range map[string]string{"": "v true", "b": "1 true", "d": " false"} {
		if value, ok := parts.Get(key); fmt.Sprint(value, " ", ok) != want {
			t.Errorf("%q is %q, %v; want %s", key, value, ok, want)
		}
	}
}
