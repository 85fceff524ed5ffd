package screen

import (
	"image"
	"image/color"
	"io"
	"strings"
	"testing"
)

func fed(t *testing.T, input io.Writer, output string) *Screen {
	t.Helper()
	s, err := New(0, 0, input)
	if err == nil {
		err = s.Feed(strings.NewReader(output))
	}
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func TestOnlyChangesAreDrawn(t *testing.T) {
	s := fed(t, io.Discard, "\x1b[?25l")
	if parts := s.Next(t.Context()); len(parts) != s.Rows {
		t.Fatalf("the first picture has %d rows", len(parts))
	}
	if err := s.Feed(strings.NewReader("\x1b[2;3H\x1b[31m█")); err != nil {
		t.Fatal(err)
	}
	parts := s.Next(t.Context())
	if len(parts) != 1 || parts[0].Rect != image.Rect(18, 17, 27, 34) || parts[0].RGBAAt(22, 25) != (color.RGBA{0xaa, 0, 0, 0xff}) {
		t.Errorf("%d parts, the first at %v", len(parts), parts[0].Rect)
	}
}

func TestKeysSendWhatXtermSends(t *testing.T) {
	var typed strings.Builder
	s := fed(t, &typed, "\x1b[?1h")
	for _, k := range []Keysym{'a', 'ä', unicode + '€', keypad + '7', Up, Delete, Control, 'c', Alt, 'x'} {
		if err := s.Key(k, true); err != nil {
			t.Fatal(err)
		}
	}
	if want := "aä€7\x1bOA\x1b[3~\x03\x1b\x18"; typed.String() != want {
		t.Errorf("%q, want %q", typed.String(), want)
	}
}

// FuzzOutput checks that no output of a guest hangs or breaks the emulator.
func FuzzOutput(f *testing.F) {
	for _, seed := range []string{"\x1b[999999999999999999I", "\x1b\x00[999999\x00999999999999Z", "\x1b[-5@\x1b[-5P", "\x1b[ĹĹĹĹĹĹĹĹĹĹĹĹĹĹI", "\x1b[38;5;300m\xff"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, output string) { fed(t, io.Discard, output).cells() })
}
