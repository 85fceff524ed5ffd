package command

import (
	"bytes"
	"errors"
	"reflect"
	"testing"
)

func TestABatchIsReadBackAndHasItsOwnFormat(t *testing.T) {
	for _, size := range []int{3, 300 << 10} {
		data := bytes.Repeat([]byte("abc"), size)
		c := &Command{ID: 7, Node: "n1 alice@pve", Op: Batch, Message: "why", Reads: []Read{{Path: "a", Version: 3}, {Path: "d", Version: 1 << 63, Listing: true}},
			Steps: []Step{{Op: Write, Path: "a", Data: data}, {Op: Write, Path: "b", Data: data, Exclusive: true}, {Op: Rename, Path: "c", To: "d"}}}
		b := c.Marshal()
		if got, err := Unmarshal(b); err != nil || !reflect.DeepEqual(got, c) || b[0] != 2 || IDOf(b) != 7 {
			t.Fatalf("%d bytes: format %d, id %d, error %v", size, b[0], IDOf(b), err)
		}
		for n := range b {
			if _, err := Unmarshal(b[:n]); !errors.Is(err, ErrMalformed) {
				t.Errorf("cut after %d bytes: %v", n, err)
			}
		}
	}
	if b := (&Command{Op: Write, Path: "a"}).Marshal(); b[0] != 1 {
		t.Errorf("a single save has format %d, which older nodes cannot read", b[0])
	}
	for _, op := range []Op{Noop, Touch, Unlock, Batch} {
		c := &Command{Op: Batch, Steps: []Step{{Op: op, Path: "a"}}}
		if _, err := Unmarshal(c.Marshal()); c.Check() == nil || err == nil {
			t.Errorf("%v is accepted as a step", op)
		}
	}
}
