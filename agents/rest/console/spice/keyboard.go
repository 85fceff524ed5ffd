package spice

import "etcpve/agents/rest/console/screen"

// Characters of a US keyboard, by the scancodes of set 1.
const (
	plain   = "\x00\x001234567890-=\x00\x00qwertyuiop[]\x00\x00asdfghjkl;'`\x00\\zxcvbnm,./\x00*\x00 "
	shifted = "\x00\x00!@#$%^&*()_+\x00\x00QWERTYUIOP{}\x00\x00ASDFGHJKL:\"~\x00|ZXCVBNM<>?\x00*\x00 "
	keypad  = "789-456+1230." // from firstOfKeypad on
)

// Scancodes.
const (
	leftShift, rightShift, capsLock = 0x2a, 0x36, 0x3a
	f1, f10, firstOfKeypad          = 0x3b, 0x44, 0x47
	extension, released             = 0xe0, 0x80 // a prefix; a bit
)

// capsLockBit is in the message by which a client tells its lights.
const capsLockBit = 4

var named = map[int]screen.Keysym{
	0x01: screen.Escape, 0x0e: screen.Backspace, 0x0f: screen.Tab, 0x1c: screen.Return, 0x1d: screen.Control, 0x38: screen.Alt,
	0x56: '<', 0x57: screen.F1 + 10, 0x58: screen.F1 + 11, 0xe01c: screen.Return, 0xe01d: screen.Control, 0xe035: '/', 0xe038: screen.Alt,
	0xe047: screen.Home, 0xe048: screen.Up, 0xe049: screen.PageUp, 0xe04b: screen.Left, 0xe04d: screen.Right,
	0xe04f: screen.End, 0xe050: screen.Down, 0xe051: screen.PageDown, 0xe052: screen.Insert, 0xe053: screen.Delete,
}

// A keyboard turns scancodes into keysyms.
type keyboard struct{ shift, capitals bool }

// keysym is the key that two bytes name, 0 if it types nothing.
func (k *keyboard) keysym(scancode []byte, down bool) screen.Keysym {
	code := int(scancode[0] &^ released)
	if scancode[0] == extension {
		code = extension<<8 | int(scancode[1]&^released)
	}
	switch {
	case code == leftShift || code == rightShift:
		k.shift = down
	case code == capsLock && down:
		k.capitals = !k.capitals
	case code >= f1 && code <= f10:
		return screen.F1 + screen.Keysym(code-f1)
	case code >= firstOfKeypad && code < firstOfKeypad+len(keypad):
		return screen.Keysym(keypad[code-firstOfKeypad])
	case code < len(plain) && plain[code] != 0:
		if letter := plain[code] >= 'a' && plain[code] <= 'z'; k.shift != (letter && k.capitals) {
			return screen.Keysym(shifted[code])
		}
		return screen.Keysym(plain[code])
	}
	return named[code]
}
