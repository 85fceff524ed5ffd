package screen

import (
	"io"
	"strings"

	"github.com/hinshun/vt10x"
)

// A Keysym names a key as the X Window System does. Those of Latin-1 are the characters.
type Keysym uint32

// Keysyms of keys that are no characters.
const (
	Backspace, Tab, Return, Escape        Keysym = 0xff08, 0xff09, 0xff0d, 0xff1b
	Home, Left, Up, Right, Down           Keysym = 0xff50, 0xff51, 0xff52, 0xff53, 0xff54
	PageUp, PageDown, End, Insert, Delete Keysym = 0xff55, 0xff56, 0xff57, 0xff63, 0xffff
	F1, Control, Alt                      Keysym = 0xffbe, 0xffe3, 0xffe9

	backTab, rightControl Keysym = 0xfe20, 0xffe4
	keypad                Keysym = 0xff80    // plus a character
	unicode               Keysym = 0x1000000 // plus a code point
)

// sequences are what xterm sends for keys.
var sequences = map[Keysym]string{
	Backspace: "\x7f", Tab: "\t", backTab: "\x1b[Z", Return: "\r", keypad + '\r': "\r", Escape: "\x1b",
	Up: "\x1b[A", Down: "\x1b[B", Right: "\x1b[C", Left: "\x1b[D", Home: "\x1b[H", End: "\x1b[F",
	Insert: "\x1b[2~", Delete: "\x1b[3~", PageUp: "\x1b[5~", PageDown: "\x1b[6~",
	F1: "\x1bOP", F1 + 1: "\x1bOQ", F1 + 2: "\x1bOR", F1 + 3: "\x1bOS", F1 + 4: "\x1b[15~", F1 + 5: "\x1b[17~",
	F1 + 6: "\x1b[18~", F1 + 7: "\x1b[19~", F1 + 8: "\x1b[20~", F1 + 9: "\x1b[21~", F1 + 10: "\x1b[23~", F1 + 11: "\x1b[24~",
}

// Key presses or releases a key.
func (s *Screen) Key(k Keysym, down bool) error {
	switch k {
	case Control, rightControl:
		s.control = down
	case Alt:
		s.alt = down
	}
	text := s.text(k)
	if !down || text == "" {
		return nil
	}
	if s.alt {
		text = "\x1b" + text
	}
	_, err := io.WriteString(s.input, text)
	return err
}

// text is what a key sends, "" if nothing.
func (s *Screen) text(k Keysym) string {
	switch {
	case s.control && (k == ' ' || k >= '@' && k <= 'z'):
		return string(rune(k & 0x1f))
	case k >= ' ' && k <= 0xff:
		return string(rune(k))
	case k > unicode && k < 2*unicode:
		return string(rune(k - unicode))
	case k >= keypad+'*' && k <= keypad+'9':
		return string(rune(k - keypad))
	case k >= Home && k <= Down || k == End:
		s.terminal.Lock()
		defer s.terminal.Unlock()
		if s.terminal.Mode()&vt10x.ModeAppCursor != 0 {
			return strings.Replace(sequences[k], "[", "O", 1)
		}
	}
	return sequences[k]
}
