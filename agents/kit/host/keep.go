package host

import (
	"errors"
	"io/fs"
	"os"
	"strconv"
	"time"
)

// KeepCopy saves the content of a file of the machine beside it, before the file is replaced.
// It returns the name of the copy, NAME.kept-DATE-TIME, and never overwrites an earlier one.
func KeepCopy(name string, content []byte) (string, error) {
	base := name + ".kept-" + time.Now().Format("20060102-150405")
	for kept, n := base, 2; ; kept, n = base+"-"+strconv.Itoa(n), n+1 {
		f, err := os.OpenFile(kept, os.O_WRONLY|os.O_CREATE|os.O_EXCL, SharedMode(name))
		if errors.Is(err, fs.ErrExist) {
			continue
		} else if err != nil {
			return "", err
		}
		_, err = f.Write(content)
		return kept, errors.Join(err, f.Sync(), f.Close())
	}
}
