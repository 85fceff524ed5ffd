// Package compressed decompresses files, recognizing the compression by their first bytes instead of
// their name.
package compressed

import (
	"bufio"
	"compress/bzip2"
	"context"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"slices"
	"strings"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/zstd"

	"etcpve/agents/kit/confine"
	"etcpve/agents/kit/host"
)

// HeadSize is how many bytes tell the compression.
const HeadSize = 6

// A compression has a program, and may have a decoder in Go.
type compression struct {
	ending, mark string
	command      string // the program and its options
	debian       string // the package of the program
	decoder      func(io.Reader) (io.Reader, error)
}

var all = []compression{
	{"gz", "\x1f\x8b", "gzip", "gzip", func(r io.Reader) (io.Reader, error) { return gzip.NewReader(r) }},
	{"zst", "\x28\xb5\x2f\xfd", "zstd", "zstd", func(r io.Reader) (io.Reader, error) {
		return zstd.NewReader(r, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxMemory(1<<30))
	}},
	{"bz2", "BZh", "bzip2", "bzip2", func(r io.Reader) (io.Reader, error) { return bzip2.NewReader(r), nil }},
	{"lzo", "\x89LZO", "lzop", "lzop", nil},
	{"xz", "\xfd7zXZ\x00", "xz --threads=0 --memlimit-decompress=1GiB --memlimit-mt-decompress=128MiB", "xz-utils", nil},
}

// Endings returns those of the names of compressed files, without the dot.
func Endings() (endings []string) {
	for _, c := range all {
		endings = append(endings, c.ending)
	}
	return endings
}

// CutEnding splits the ending of a compression off a file name. The ending is "" if there is none.
func CutEnding(name string) (plain, ending string) {
	for _, c := range all {
		if plain, found := strings.CutSuffix(name, "."+c.ending); found {
			return plain, c.ending
		}
	}
	return name, ""
}

// Ending names the compression of a file that begins with head, "" for none.
func Ending(head []byte) string { return find(head).ending }

func find(head []byte) compression {
	if i := slices.IndexFunc(all, func(c compression) bool { return strings.HasPrefix(string(head), c.mark) }); i >= 0 {
		return all[i]
	}
	return compression{}
}

// Open returns what is in a file, compressed or not, by a decoder in Go where there is one. Stop has to be
// called unless there is an error; after it nothing reads the file.
func Open(ctx context.Context, from io.Reader) (plain io.Reader, stop func(), err error) {
	return open(ctx, from, false)
}

// OpenLarge is Open by a program, which works while the caller does.
func OpenLarge(ctx context.Context, from io.Reader) (plain io.Reader, stop func(), err error) {
	return open(ctx, from, true)
}

func open(ctx context.Context, from io.Reader, large bool) (plain io.Reader, stop func(), err error) {
	file := bufio.NewReaderSize(from, 1<<16)
	head, err := file.Peek(HeadSize)
	if errors.Is(err, io.EOF) {
		err = errors.New("the file is empty, or too short to be an archive or an image")
	}
	if err != nil {
		return nil, nil, err
	}
	c := find(head)
	switch {
	case c.ending == "":
		return host.ReaderUntil(ctx, file), func() {}, nil
	case c.decoder != nil && !large:
		plain, err = c.decoder(file)
		return host.ReaderUntil(ctx, plain), func() {}, err
	}
	argv := append(strings.Fields(c.command), "-d", "-c")
	if _, err := exec.LookPath(argv[0]); err != nil {
		return nil, nil, fmt.Errorf("is compressed, but the program '%s' to unpack it is missing: install the package %s", argv[0], c.debian)
	}
	// The input may come from any user, so the program can open no files.
	plain, stop = host.Pipe(ctx, blaming{}, host.Command{Argv: argv, Input: file, Confine: &confine.Files{}, CleanEnv: true})
	return plain, stop, nil
}

// A TruncatedError says that an archive ends early or cannot be unpacked. Its text leaves out the
// cause, which differs with the format and the place of the cut, while the remedy does not.
type TruncatedError struct{ Cause error }

func (TruncatedError) Error() string {
	return "the archive is truncated or damaged; copy or download it again, or use another backup"
}

func (e TruncatedError) Unwrap() error { return e.Cause }

// blaming runs a program that fails for what it is given. Of a file that is cut off, lzop says
// "Inappropriate ioctl for device".
type blaming struct{ host.System }

func (b blaming) Run(ctx context.Context, c host.Command) ([]byte, error) {
	out, err := b.System.Run(ctx, c)
	if exit, ok := errors.AsType[*host.ExitError](err); ok && exit.Code > 0 {
		err = TruncatedError{Cause: err}
	}
	return out, err
}
