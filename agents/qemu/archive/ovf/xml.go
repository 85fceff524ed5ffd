package ovf

import (
	"bufio"
	"encoding/xml"
	"errors"
	"io"
	"slices"
	"strings"

	"golang.org/x/text/encoding/htmlindex"
	"golang.org/x/text/encoding/unicode"
)

// An element is one XML element with namespaces left out.
type element struct {
	name     string
	attrs    map[string]string
	text     string
	children []*element
}

// newDecoder reads XML in the encoding that its first bytes show, or else in the one that it declares.
func newDecoder(manifest io.Reader) *xml.Decoder {
	buffered := bufio.NewReader(manifest)
	start, _ := buffered.Peek(2) // the decoder reports a manifest that is shorter
	var text io.Reader = buffered
	switch string(start) {
	case "\xff\xfe", "<\x00":
		text = unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewDecoder().Reader(buffered)
	case "\xfe\xff", "\x00<":
		text = unicode.UTF16(unicode.BigEndian, unicode.UseBOM).NewDecoder().Reader(buffered)
	}
	d := xml.NewDecoder(text)
	d.CharsetReader = func(name string, rest io.Reader) (io.Reader, error) {
		if strings.HasPrefix(strings.ToLower(name), "utf-16") {
			return rest, nil // it is decoded already, or was saved as UTF-8 with its old declaration
		}
		encoding, err := htmlindex.Get(name)
		if err != nil {
			return nil, errors.New("unknown encoding; convert the manifest to UTF-8")
		}
		return encoding.NewDecoder().Reader(rest), nil
	}
	return d
}

// maxDepth bounds what a manifest can make the reader keep.
const maxDepth = 64

// read makes a tree of the manifest. The decoder knows no entities but XML's
// own, and refuses all others.
func read(manifest io.Reader) (*element, error) {
	d := newDecoder(manifest)
	var open []*element
	var root *element
	for {
		token, err := d.Token()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return nil, err
		}
		switch t := token.(type) {
		case xml.StartElement:
			e := &element{name: t.Name.Local, attrs: map[string]string{}}
			for _, a := range t.Attr {
				e.attrs[a.Name.Local] = a.Value
			}
			if len(open) == 0 {
				root = e
			} else {
				above := open[len(open)-1]
				above.children = append(above.children, e)
			}
			if open = append(open, e); len(open) > maxDepth {
				return nil, errors.New("the OVF manifest is refused: its XML elements are nested too deeply")
			}
		case xml.EndElement:
			open = open[:len(open)-1]
		case xml.CharData:
			if len(open) > 0 {
				open[len(open)-1].text += string(t)
			}
		}
	}
	if root == nil {
		return nil, errors.New("the OVF manifest is empty")
	}
	return root, nil
}

// all returns the elements of some names below e, in order.
func (e *element) all(names ...string) (found []*element) {
	for _, c := range e.children {
		if slices.Contains(names, c.name) {
			found = append(found, c)
		}
		found = append(found, c.all(names...)...)
	}
	return found
}

func (e *element) find(name string) *element {
	if found := e.all(name); len(found) > 0 {
		return found[0]
	}
	return nil
}

// value is the text of a child.
func (e *element) value(name string) string {
	for _, c := range e.children {
		if c.name == name {
			return strings.TrimSpace(c.text)
		}
	}
	return ""
}
