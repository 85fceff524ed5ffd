// Package text provides the lexical basics of all formats below /etc/pve: splitting lines, rejecting
// binary content, error positions and percent encoding.
package text

import (
	"cmp"
	"strconv"
	"strings"
)

// An Error says where in which file something is wrong.
type Error struct {
	File         string
	Line, Column int // from 1; 0 means not known
	Key          string
	Message      string
	Unknown      Unknown `json:"-"` // zero unless this refuses something that a newer release may have written
}

// An Unknown describes a part or value that a file may keep, but a save may not add. See schema.Stock.
type Unknown struct {
	Name    string // the same wherever its line moves
	Scope   string // the section, in a file whose sections are copies of each other
	Warning string // what is said of a file that has it
	Stops   bool   // it stops the start of its guest, its section, or its setting
}

// IsUnknown reports whether e refuses something that a file may keep if it has it already.
func (e Error) IsUnknown() bool { return e.Unknown.Name != "" }

// AsKept returns what is said of a file that has the cause of e already.
func (e Error) AsKept() Error {
	e.Message = cmp.Or(e.Unknown.Warning, e.Message)
	return e
}

// Error returns "file:line:column: key: message"; parts that are not known
// are left out.
func (e *Error) Error() string {
	var place []string
	if e.File != "" {
		place = append(place, e.File)
	}
	for _, n := range []int{e.Line, e.Column} {
		if n > 0 {
			place = append(place, strconv.Itoa(n))
		}
	}
	var parts []string
	if len(place) > 0 {
		parts = append(parts, strings.Join(place, ":"))
	}
	if e.Key != "" {
		parts = append(parts, e.Key)
	}
	return strings.Join(append(parts, strings.TrimRight(e.Message, "\n")), ": ")
}

// A Line is one line of a file. Text and End together are its exact bytes, but
// for a byte-order mark.
type Line struct {
	Number int    // from 1
	Text   string // without the line end
	End    string // "\n", after any carriage returns, or "" for a last line that is not ended
}

// Raw returns the line's exact bytes.
func (l Line) Raw() string { return l.Text + l.End }

// Words returns the text with plain blanks in place of no-break spaces, which come
// along when something is copied from a web page.
func (l Line) Words() string { return strings.ReplaceAll(l.Text, "\u00a0", " ") }

// mark is the byte-order mark that some editors put at the head of a file. It
// says nothing in UTF-8, and gets into the middle when files are joined.
const mark = "\ufeff"

// Lines cuts content into lines, without byte-order marks. Join gives the rest
// back.
func Lines(content string) []Line {
	lines := make([]Line, 0, strings.Count(content, "\n")+1)
	for n := 1; content != ""; n++ {
		body, rest, ended := strings.Cut(content, "\n")
		for strings.HasPrefix(body, mark) {
			body = body[len(mark):]
		}
		line := Line{Number: n, Text: body}
		if ended {
			cut := strings.TrimRight(line.Text, "\r")
			line.Text, line.End = cut, line.Text[len(cut):]+"\n"
		}
		if line.Raw() != "" {
			lines = append(lines, line)
		}
		content = rest
	}
	return lines
}

// Foreign returns why a line cannot be read as text, by the name of its cause,
// or "".
func (l Line) Foreign() string {
	switch {
	case strings.HasPrefix(l.Text, "\xff\xfe"), strings.HasPrefix(l.Text, "\xfe\xff"):
		return "the file is saved as UTF-16; save it as UTF-8"
	case strings.Count(l.Text, "\x00") > len(l.Text)/3:
		return "the file is saved as UTF-16 without a byte-order mark; save it as UTF-8"
	case strings.Contains(l.Text, "\x00"):
		return "the file contains a NUL byte, so it is not a text file"
	case strings.Contains(strings.TrimRight(l.Text, "\r"), "\r"):
		return "line ends are CR alone; save the file with line feeds (LF)"
	}
	return ""
}

// Join is the inverse of Lines, but for byte-order marks.
func Join(lines []Line) string {
	var b strings.Builder
	for _, l := range lines {
		b.WriteString(l.Text)
		b.WriteString(l.End)
	}
	return b.String()
}

// Encode percent-encodes free text the way descriptions and comments are
// stored: control characters, '%', ':' and every byte beyond ASCII.
func Encode(s string) string {
	const hex = "0123456789ABCDEF"
	var b strings.Builder
	for i := 0; i < len(s); i++ {
		if c := s[i]; c >= ' ' && c <= '~' && c != '%' && c != ':' {
			b.WriteByte(c)
		} else {
			b.Write([]byte{'%', hex[c>>4], hex[c&15]})
		}
	}
	return b.String()
}

// Decode is the inverse of Encode. What is not a valid escape stays as it is.
func Decode(s string) string {
	if !strings.Contains(s, "%") {
		return s
	}
	var b strings.Builder
	for i := 0; i < len(s); i++ {
		if s[i] == '%' && i+2 < len(s) {
			if n, err := strconv.ParseUint(s[i+1:i+3], 16, 8); err == nil {
				b.WriteByte(byte(n))
				i += 2
				continue
			}
		}
		b.WriteByte(s[i])
	}
	return b.String()
}
