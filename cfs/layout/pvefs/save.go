package pvefs

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"syscall"

	"etcpve/cfs/layout"
)

// ErrChanged says that somebody else has saved a file since its writer read it.
var ErrChanged = errors.New("the file was changed by somebody else in the meantime")

// Save creates or replaces a file in one step: whatever happens meanwhile, it has the old or the new content.
// Writing in place would leave an empty file if the writer were killed.
func (t Tree) Save(name string, content []byte) error {
	return t.change("open", name, func(path string) error { return saveThrough(".tmp.", path, content, os.Rename) })
}

// Create writes a file that must not exist yet, in one step. O_EXCL takes two: if pmxcfs dies between them,
// the name stays claimed for some seconds although no file is there. After an attempt that pmxcfs did not
// answer, a file with the same content counts as this one.
func (t Tree) Create(name string, content []byte) error {
	return t.saveIf(name, content, fs.ErrExist, func(path string) error { return saveThrough(".tmp.", path, content, renameExclusive) })
}

// SaveOver is Save if the file still has the content that the caller has read, and otherwise returns
// ErrChanged. No content stands for a file that is empty or missing. pmxcfs compares at the
// moment of the commit, on whichever node the others write.
func (t Tree) SaveOver(name string, read, content []byte) error {
	return t.saveIf(name, content, ErrChanged, func(path string) error { return t.compareAndSave(name, path, read, content) })
}

// SaveOverBy is SaveOver for a caller that makes each attempt itself, such as in a transaction.
func (t Tree) SaveOverBy(name string, content []byte, attempt func() error) error {
	return t.saveIf(name, content, ErrChanged, func(string) error { return attempt() })
}

// saveIf makes the attempts of a save that fails with conflict unless its condition holds.
func (t Tree) saveIf(name string, content []byte, conflict error, attempt func(path string) error) error {
	wasUnanswered := false
	return t.change("open", name, func(path string) error {
		err := attempt(path)
		if wasUnanswered && errors.Is(err, conflict) { // the earlier attempt may be the cause
			now, readErr := t.Immediate().ReadFile(name)
			if readErr != nil {
				return readErr
			}
			if bytes.Equal(now, content) {
				return nil
			}
		}
		wasUnanswered = wasUnanswered || IsUnanswered(err)
		return err
	})
}

func (t Tree) compareAndSave(name, path string, read, content []byte) error {
	now, err := t.Immediate().ReadFile(name)
	if IgnoreMissing(err) != nil {
		return err
	}
	if !bytes.Equal(now, read) {
		return fmt.Errorf("%s: %w", path, ErrChanged)
	}
	err = saveThrough(".over."+layout.Digest(read)+".", path, content, os.Rename)
	if errors.Is(err, syscall.EAGAIN) {
		return fmt.Errorf("%s: %w", path, ErrChanged)
	}
	return err
}

// saveThrough writes a temporary file, which stays local to the node, and renames it to path.
// Its name has infix, and a random end because several processes may write one file.
func saveThrough(infix, path string, content []byte, rename func(from, to string) error) error {
	temporary := path + infix + rand.Text()
	err := os.WriteFile(temporary, content, 0o600) // the mount ignores the mode
	if err == nil {
		err = rename(temporary, path)
	}
	if err != nil {
		return explain(path, errors.Join(err, IgnoreMissing(os.Remove(temporary))))
	}
	return nil
}

// Edit reads a file, asks change for the new content, and saves that over what it has read. If somebody
// else was quicker, it asks again, so change must have no effect of its own. For a missing file, old is nil.
// Content that stays the same is not written.
func (t Tree) Edit[Text ~string | ~[]byte](ctx context.Context, name string, change func(old Text) (Text, error)) error {
	return t.EditBy(ctx, name, change, func(old, content []byte) error { return t.SaveOver(name, old, content) })
}

// EditBy is Edit with another function in the place of SaveOver.
func (t Tree) EditBy[Text ~string | ~[]byte](ctx context.Context, name string, change func(old Text) (Text, error), saveOver func(old, content []byte) error) error {
	for {
		old, err := t.ReadFile(name)
		if IgnoreMissing(err) != nil {
			return err
		}
		text, err := change(Text(bytes.Clone(old)))
		if err != nil {
			return err
		}
		content := []byte(text)
		if bytes.Equal(content, old) {
			return nil
		}
		if err := t.Check(ctx, name, old, content); err != nil {
			return err
		}
		if err = saveOver(old, content); !errors.Is(err, ErrChanged) {
			return err
		}
		if ctx.Err() != nil {
			return errors.Join(err, context.Cause(ctx))
		}
	}
}

// Write writes a file in place. It is for virtual files and notes, whose readers accept any content.
func (t Tree) Write(name string, content []byte) error {
	return t.change("open", name, func(path string) error { return os.WriteFile(path, content, 0o600) })
}

// Append adds to the end of a file that exists. Others may do so at the same time, on other nodes too.
// If pmxcfs ends before it answers, a waiting tree may add the content twice.
func (t Tree) Append(name string, content []byte) error {
	return t.change("open", name, func(path string) error {
		f, err := os.OpenFile(path, os.O_WRONLY|os.O_APPEND, 0)
		if err != nil {
			return err
		}
		_, err = f.Write(content)
		return errors.Join(err, f.Close())
	})
}
