package refs

import (
	"iter"
	"slices"

	"etcpve/cfs/format"
	"etcpve/cfs/format/text"
)

// ForbiddenChanges returns the changes of a file that a tool would have refused and that are not undone: fixed
// options that differ from their first values, and disks that were removed while the guest was protected.
// Earlier yields the file's earlier contents, newest first.
func ForbiddenChanges(path string, now format.Contents, earlier iter.Seq[string]) []text.Error {
	original, followed := map[option]string{}, valuesOf(now.Fixed)
	protected, seen := len(now.Protected) > 0, keysOf(now.Protected)
	var removed []text.Error
	for content := range earlier {
		then := format.Scan(path, content)
		values := valuesOf(then.Fixed)
		for o := range followed {
			if value, existed := values[o]; existed {
				original[o] = value
			} else {
				delete(followed, o) // an older object of that name was another one
			}
		}
		protected = protected && len(then.Protected) > 0
		for _, key := range keysOf(then.Protected) {
			if protected && !slices.Contains(seen, key) {
				seen, removed = append(seen, key), append(removed, text.Error{File: path, Key: key, Message: "was removed although protection is enabled"})
			}
		}
		if len(followed) == 0 && !protected {
			break
		}
	}
	return limited(append(changedOptions(original, now.Fixed), removed...))
}

// SameRestrictions reports whether two versions of a file have the same fixed options and protected disks.
func SameRestrictions(a, b format.Contents) bool {
	sameValue := func(a, b format.Fixed) bool { return a.Of == b.Of && a.Key == b.Key && a.Value == b.Value }
	return slices.EqualFunc(a.Fixed, b.Fixed, sameValue) && slices.Equal(keysOf(a.Protected), keysOf(b.Protected))
}

func keysOf(places []format.Place) (keys []string) {
	for _, p := range places {
		keys = append(keys, p.Key)
	}
	return keys
}
