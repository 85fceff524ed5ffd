// Package edit implements "etcpve edit", which changes one file of the tree in the user's editor.
//
// It checks the text, merges what others have saved meanwhile, and saves over the very content that it
// has read, so the file system takes the text literally. It deletes the user's copy only once that is saved.
package edit

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"syscall"
	"time"

	"etcpve/agents/plan"
	"etcpve/cfs/format"
	"etcpve/cfs/format/rules/merge"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout/pvefs"
)

// The errors that have exit codes of their own.
var (
	ErrRefused      = errors.New("the file is refused")
	ErrNotConfirmed = errors.New("the change was not confirmed")
	ErrConflict     = errors.New("another change is in the way")
	ErrFailed       = errors.New("the file was saved, but cannot be applied")
	ErrUnknown      = errors.New("the file was saved, but it is not known whether it is in effect")
)

// A Session is one run of the command.
type Session struct {
	Tree     pvefs.Tree
	Plan     plan.Func
	In       io.Reader
	Out, Err io.Writer
	// Ask returns the user's reply in lower case. It is nil without a terminal.
	Ask func(ctx context.Context, question string) string

	Yes     bool          // save without asking
	Resume  bool          // go on with the text of an earlier run
	Timeout time.Duration // for the status; 0 does not wait

	file target
	copy workingCopy
	base string // the content that the text is a change of
}

// maxUnattendedRounds ends the loop with an "editor" that changes the file in the same wrong way each time.
const maxUnattendedRounds = 3

// Run edits the file that a VMID or a path names.
func (s *Session) Run(ctx context.Context, name string) (err error) {
	if s.file, err = findTarget(s.Tree, name); err != nil {
		return err
	}
	if err := s.openCopy(); err != nil {
		return err
	}
	isSaved, err := s.editUntilSaved(ctx)
	rescued := s.copy.rescueFiles()
	for _, path := range rescued {
		fmt.Fprintf(s.Err, "The editor has left text that was not written in %s\n", path)
	}
	typed, failure := s.copy.read()
	if hasText := failure != nil || withoutNotes(typed) != s.base || rescued != nil; err != nil && hasText {
		return fmt.Errorf("%w\nYour text is in %s\nContinue with: etcpve edit --resume %s", err, s.copy.path, name)
	}
	if err = errors.Join(err, s.copy.remove()); err != nil {
		return err
	}
	if !isSaved {
		fmt.Fprintln(s.Out, "No changes.")
		return nil
	}
	fmt.Fprintf(s.Out, "Saved %s.\n", s.file.path)
	return s.awaitStatus(ctx)
}

func (s *Session) openCopy() error {
	earlier, isKept, err := lastCopy(s.file)
	switch {
	case err != nil:
		return err
	case s.Resume && !isKept:
		return fmt.Errorf("there is no unsaved text for %s", s.file.path)
	case s.Resume:
		s.copy = earlier
		s.base, s.file.guestID, err = earlier.origin()
		return err
	case isKept:
		fmt.Fprintf(s.Err, "An earlier edit was not saved; --resume continues it, or delete %s\n", earlier.dir)
	}
	if s.base, _, err = s.file.read(); err != nil {
		return err
	}
	if s.copy, err = newCopy(s.file); err != nil {
		return err
	}
	return s.copy.write(s.base, s.base, s.file.guestID)
}

// An objection sends a text back to the editor.
type objection struct {
	reason error // nil if the user has asked for it
	notes  []note
}

func (s *Session) editUntilSaved(ctx context.Context) (isSaved bool, err error) {
	var last objection
	shown, err := s.copy.read()
	if err != nil {
		return false, err
	}
	if s.Resume && withoutNotes(shown) != shown {
		last.reason = errors.New("the text still has its notes")
	}
	for round := 0; s.Ask != nil || round < maxUnattendedRounds; round++ {
		if err := s.runEditor(); err != nil {
			return false, err
		}
		typed, err := s.copy.read()
		if err != nil {
			return false, err
		}
		if last.reason != nil && typed == shown {
			break
		}
		text := withoutNotes(typed)
		if text == s.base {
			return false, nil
		}
		text, against, err := s.save(ctx, text)
		if against == nil {
			return err == nil, err
		}
		last, shown = *against, withNotes(text, against.notes)
		if err := s.copy.write(shown, s.base, s.file.guestID); err != nil {
			return false, err
		}
		for _, n := range last.notes {
			fmt.Fprintln(s.Err, n)
		}
	}
	return false, fmt.Errorf("nothing was saved: %w", last.reason)
}

// save saves a text, or returns it with an objection. It has others' changes merged into it by then.
func (s *Session) save(ctx context.Context, text string) (string, *objection, error) {
	for ctx.Err() == nil {
		if problems, _ := format.CheckSave(view.Of(s.Tree), s.file.path, []byte(text)); len(problems) > 0 {
			return text, &objection{ErrRefused, notesOf(problems)}, nil
		}
		current, err := s.file.readAgain(s.base)
		if err != nil {
			return text, nil, err
		}
		if current != s.base {
			merged, conflicts := merge.File(s.file.path, s.base, current, text, merge.Wanted)
			notes := conflictNotes(conflicts, s.base, current, text, merged)
			if text, s.base = merged, current; notes != nil {
				return text, &objection{ErrConflict, notes}, nil
			}
			fmt.Fprintln(s.Err, "Merged with a change that was saved meanwhile.")
			if err := s.copy.write(text, s.base, s.file.guestID); err != nil {
				return text, nil, err
			}
			continue
		}
		if wantsEditor, err := s.confirm(ctx, text); err != nil {
			return text, nil, err
		} else if wantsEditor {
			return text, &objection{}, nil
		}
		if now, err := s.file.readAgain(s.base); err != nil || now != s.base { // a question can take long
			continue
		}
		err = s.Tree.SaveOver(s.file.path, []byte(s.base), []byte(text))
		if errors.Is(err, syscall.EINVAL) {
			return text, &objection{ErrRefused, []note{{text: strings.TrimPrefix(err.Error(), s.file.path+": ")}}}, nil
		}
		if !errors.Is(err, pvefs.ErrChanged) {
			return text, nil, err
		}
	}
	return text, nil, fmt.Errorf("nothing was saved: %w", context.Cause(ctx))
}
