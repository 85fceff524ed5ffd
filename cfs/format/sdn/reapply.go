package sdn

import "errors"

// Reapplied returns the content of sdn/.running-config that follows a change of the saved files from
// one tree to another, if all that the first had saved was applied. It is nil otherwise.
func Reapplied(before, after Tree) ([]byte, error) {
	running, e1 := Running(before)
	was, e2 := Saved(before)
	now, e3 := Saved(after)
	if err := errors.Join(e1, e2, e3); err != nil || len(Changes(running, was)) > 0 || len(Changes(running, now)) == 0 {
		return nil, err
	}
	return now.Applied(running)
}
