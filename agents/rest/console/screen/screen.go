// Package screen emulates a terminal as a bitmap and a keyboard, for VNC and SPICE clients. It
// treats guest output as untrusted and keeps no scrollback.
package screen

import (
	"bufio"
	"context"
	"fmt"
	"image"
	"image/color"
	"image/draw"
	"io"
	"time"
	"unicode/utf8"

	"github.com/hinshun/vt10x"
	"golang.org/x/image/font"
	"golang.org/x/image/font/gofont/gomono"
	"golang.org/x/image/font/opentype"
	"golang.org/x/image/math/fixed"
)

// Measures of a character cell, in pixels.
const (
	cellWidth, cellHeight = 9, 17
	fontSize, baseline    = 15, 14
)

// frameTime is the least time between two pictures: a burst of output is drawn once.
const frameTime = 20 * time.Millisecond

// A Screen is a terminal for one viewer. Feed, Next and Key have one goroutine each.
type Screen struct {
	Columns, Rows int

	terminal vt10x.Terminal
	changed  chan struct{}

	face    font.Face
	picture *image.RGBA
	drawn   []cell // what picture shows, row by row

	input        io.Writer
	control, alt bool // keys that are held
}

// A cell is a character as it is drawn.
type cell struct {
	char       rune
	ink, paper color.RGBA
}

// New returns a screen that fits into a size in pixels; 0 is 80 columns or 24 rows. Keys are
// written to input.
func New(width, height int, input io.Writer) (*Screen, error) {
	s := &Screen{Columns: 80, Rows: 24, input: input, changed: make(chan struct{}, 1)}
	if width > 0 {
		s.Columns = max(1, width/cellWidth)
	}
	if height > 0 {
		s.Rows = max(1, height/cellHeight)
	}
	mono, err := opentype.Parse(gomono.TTF)
	if err != nil {
		return nil, err
	}
	s.terminal = vt10x.New(vt10x.WithSize(s.Columns, s.Rows), vt10x.WithWriter(input))
	s.picture = image.NewRGBA(image.Rect(0, 0, s.Columns*cellWidth, s.Rows*cellHeight))
	s.drawn = make([]cell, s.Columns*s.Rows)
	s.face, err = opentype.NewFace(mono, &opentype.FaceOptions{Size: fontSize, DPI: 72, Hinting: font.HintingFull})
	s.touch()
	return s, err
}

// Picture is the whole screen as Next has drawn it last.
func (s *Screen) Picture() *image.RGBA { return s.picture }

func (s *Screen) touch() {
	select {
	case s.changed <- struct{}{}:
	default:
	}
}

// Feed shows the output of a program until it ends. A fault of the emulator ends this
// screen, and not the agents.
func (s *Screen) Feed(output io.Reader) (err error) {
	defer func() {
		if fault := recover(); fault != nil {
			err = fmt.Errorf("the console's terminal emulator has failed: %v", fault)
		}
	}()
	from, limit := bufio.NewReader(output), limiter{}
	for encoded := make([]byte, 0, utf8.UTFMax); ; {
		char, _, err := from.ReadRune()
		if err != nil {
			return nil // a pseudoterminal ends with EIO
		}
		if !limit.admits(char) {
			continue
		}
		if _, err := s.terminal.Write(utf8.AppendRune(encoded, char)); err != nil {
			return err
		}
		s.touch()
	}
}

// A limiter keeps the numbers in control sequences between 0 and 9999. The emulator uses
// them unchecked, as indexes and as counts of loops.
type limiter struct {
	escaped, inside bool
	digits          int
}

func (l *limiter) admits(char rune) bool {
	switch {
	case char == '\x1b':
		*l = limiter{escaped: true}
	case char < ' ' || char == '\x7f': // carried out in the middle of a sequence
	case !l.inside:
		*l = limiter{inside: l.escaped && char == '['}
	case char == '-' || char > '~':
		return false
	case char >= '0' && char <= '9':
		l.digits++
		return l.digits <= 4
	default:
		*l = limiter{inside: char < '@'}
	}
	return true
}

// Next waits for a change, and returns the parts of the picture that are new, one for each
// row. They are valid until the next call. There are none once ctx has ended.
func (s *Screen) Next(ctx context.Context) (parts []*image.RGBA) {
	for len(parts) == 0 {
		select {
		case <-s.changed:
		case <-ctx.Done():
			return nil
		}
		time.Sleep(frameTime)
		cells := s.cells()
		for y := range s.Rows {
			var area image.Rectangle
			for x := range s.Columns {
				if i := y*s.Columns + x; cells[i] != s.drawn[i] {
					area = area.Union(s.draw(x, y, cells[i]))
				}
			}
			if !area.Empty() {
				parts = append(parts, s.picture.SubImage(area).(*image.RGBA))
			}
		}
		s.drawn = cells
	}
	return parts
}

// cells are the characters of the terminal, with the cursor in reverse.
func (s *Screen) cells() []cell {
	s.terminal.Lock()
	defer s.terminal.Unlock()
	all, cursor := make([]cell, 0, len(s.drawn)), s.terminal.Cursor()
	for y := range s.Rows {
		for x := range s.Columns {
			g := s.terminal.Cell(x, y)
			if x == cursor.X && y == cursor.Y && s.terminal.CursorVisible() {
				g.FG, g.BG = g.BG, g.FG
			}
			all = append(all, cell{g.Char, rgb(g.FG), rgb(g.BG)})
		}
	}
	return all
}

func (s *Screen) draw(x, y int, c cell) image.Rectangle {
	area := image.Rect(0, 0, cellWidth, cellHeight).Add(image.Pt(x*cellWidth, y*cellHeight))
	draw.Draw(s.picture, area, image.NewUniform(c.paper), image.Point{}, draw.Src)
	if c.char > ' ' {
		pen := font.Drawer{Dst: s.picture.SubImage(area).(*image.RGBA), Src: image.NewUniform(c.ink), Face: s.face, Dot: fixed.P(area.Min.X, area.Min.Y+baseline)}
		pen.DrawString(string(c.char))
	}
	return area
}

// rgb is a colour of xterm's: 16 as on a VGA card, a cube of 216, 24 greys, or 24 bits.
func rgb(c vt10x.Color) color.RGBA {
	n := uint8(c)
	switch {
	case c == vt10x.DefaultFG:
		return rgb(vt10x.LightGrey)
	case c == vt10x.DefaultBG:
		return rgb(vt10x.Black)
	case c < 16:
		level := func(bit uint8) uint8 { return n>>bit&1*0xaa + n>>3*0x55 }
		return color.RGBA{level(0), level(1), level(2), 0xff}
	case c < 232:
		levels := [6]uint8{0, 95, 135, 175, 215, 255}
		return color.RGBA{levels[(n-16)/36], levels[(n-16)/6%6], levels[(n-16)%6], 0xff}
	case c < 256:
		grey := 8 + 10*(n-232)
		return color.RGBA{grey, grey, grey, 0xff}
	}
	return color.RGBA{uint8(c >> 16), uint8(c >> 8), n, 0xff}
}
