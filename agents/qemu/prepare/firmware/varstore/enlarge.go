package varstore

import (
	"bytes"
	"errors"
)

// Enlarge moves the variables of an image into the larger layout of a template. It returns
// contents for the disk, each of which has to be on it before the next is written.
//
// The variables stay at their offsets, so a crash at any point leaves a store with all of them: the
// first content adds what lies behind the old store, the second replaces the header, which is within
// one sector, and the third erases the old journal, which now lies in the room for variables.
func Enlarge(image, template []byte) (stages [][]byte, err error) {
	old, err := Open(image)
	if err != nil {
		return nil, err
	}
	target, err := Open(template)
	if err != nil {
		return nil, err
	}
	if old.begin != target.begin || len(old.image) > target.end {
		return nil, errors.New("the UEFI variables do not fit the firmware's layout")
	}
	content := bytes.Clone(target.image)
	erase := func(from, to int) { copy(content[from:to], bytes.Repeat([]byte{erased}, to-from)) }
	stage := func() { stages = append(stages, bytes.Clone(content)) }

	erase(len(old.image), target.end)
	copy(content, image[:len(old.image)])
	for _, w := range old.Commit() { // what the firmware had left unfinished in its journal
		copy(content[w.Offset:], w.Data)
		stage()
	}
	stage()
	copy(content, target.image[:target.begin])
	stage()
	erase(old.end, len(old.image))
	stage()
	return stages, nil
}
