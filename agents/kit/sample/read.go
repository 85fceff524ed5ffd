package sample

import (
	"errors"
	"os"
	"strconv"
	"strings"
	"time"

	"etcpve/cfs/layout"
	"etcpve/cfs/layout/pvefs"
)

// Samples are the last ones of everything.
type Samples struct {
	Nodes    map[string]Node
	Guests   map[uint32]Guest
	Storages map[string]Storage // by NODE/STORAGE
}

// Read reads the file of the tree. A tree without one has no samples.
func Read(tree pvefs.Tree) (Samples, error) {
	text, err := tree.ReadFile(File)
	if errors.Is(err, os.ErrNotExist) {
		err = nil
	}
	return Parse(string(text)), err
}

// Parse reads the content of the file. Lines of other forms are left out, and values
// that cannot be read are unknown.
func Parse(content string) Samples {
	s := Samples{map[string]Node{}, map[uint32]Guest{}, map[string]Storage{}}
	for l := range strings.Lines(content) {
		words := strings.Split(strings.TrimSuffix(l, "\n"), ":")
		form, name, _ := strings.Cut(words[0], "/")
		switch form {
		case NodeForm:
			n := Node{Name: name}
			take(words[1:], n.places())
			s.Nodes[name] = n
		case GuestForm:
			if vmid, ok := layout.ParseVMID(name); ok {
				g := Guest{VMID: vmid}
				take(words[1:], g.places())
				if !g.Time.Before(s.Guests[vmid].Time) { // for some minutes, a node that it has left still has a line
					s.Guests[vmid] = g
				}
			}
		case StorageForm:
			st := Storage{}
			st.Node, st.ID, _ = strings.Cut(name, "/")
			take(words[1:], st.places())
			s.Storages[name] = st
		}
	}
	return s
}

// take puts words into the places of the values they stand for.
func take(words []string, places []any) {
	for i, word := range words {
		if i == len(places) {
			return // a newer form has more
		}
		switch p := places[i].(type) {
		case *string:
			*p = word
		case *bool:
			*p = word == "1"
		case *time.Time:
			if n, err := strconv.ParseInt(word, 10, 64); err == nil {
				*p = time.Unix(n, 0)
			}
		case *Value:
			if word != Unknown && !notNumber(word) {
				*p = Value{word}
			}
		}
	}
}

// Number returns the value, 0 if it is unknown.
func (v Value) Number() float64 {
	n, _ := strconv.ParseFloat(v.text, 64)
	return n
}

// MarshalJSON writes the number, 0 if it is unknown.
func (v Value) MarshalJSON() ([]byte, error) {
	return v.AppendJSON(nil), nil
}

// AppendJSON appends the number.
func (v Value) AppendJSON(to []byte) []byte {
	if n, err := strconv.ParseUint(v.text, 10, 53); err == nil { // most are, and it is quicker
		return strconv.AppendUint(to, n, 10)
	}
	return strconv.AppendFloat(to, v.Number(), 'f', -1, 64)
}
