package cli

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"testing"
	"time"
)

// TestNoInternalsAreLeft takes the texts from real failures, so that it notices when Go rewords one.
func TestNoInternalsAreLeft(t *testing.T) {
	reader, writer, _ := os.Pipe()
	reader.Close()
	defer writer.Close()
	_, brokenPipe := writer.Write([]byte{1})
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	conn, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	_ = conn.SetDeadline(time.Now())
	_, timeout := conn.Read(make([]byte, 1))
	conn.Close()
	_, closed := conn.Read(make([]byte, 1))
	_, number := strconv.Atoi("8G")
	const blockdev = `qemu: -blockdev {"driver":"qcow2","file":{"aio":"io_uring","filename":"/a/{b}.qcow2"}}: Could not open 'json:{"driver": "raw", "file": {"filename": "/c"}}'`
	for want, err := range map[string]error{
		"it was stopped before it had finished":                context.Canceled,
		"the receiver of the data has ended early":             brokenPipe,
		"the receiver of the data has ended":                   exec.Command("sh", "-c", "kill -PIPE $$").Run(),
		"it was killed":                                        exec.Command("sh", "-c", "kill -KILL $$").Run(),
		"connection to " + l.Addr().String() + ": no answer":   timeout,
		"connection to " + l.Addr().String() + ": the connect": closed,
		"the data has ended early":                             io.EOF,
		"cannot run /dev/null: permission denied":              exec.Command("/dev/null").Run(),
		`"8G" is not a valid number`:                           number,
		"the JSON field 'Size' cannot be this string":          json.Unmarshal([]byte(`{"Size":"a"}`), new(struct{ Size int })),
		"qemu: -blockdev /a/{b}.qcow2: Could not open '/c'":    errors.New(blockdev),
		"/dev/null/a.iso does not exist":                       errors.New("stat /dev/null/a.iso: no such file or directory"),
		"the data ends too early":                              io.ErrUnexpectedEOF,
		`the description {"a":1} is too long`:                  errors.New(`the description {"a":1} is too long`),
	} {
		got := WithoutInternals(fmt.Sprint("vm 100: ", err))
		if !strings.HasPrefix(got, "vm 100: "+want) || WithoutInternals(got) != got {
			t.Errorf("%v: got %q, want %q, also after a second call", err, got, want)
		}
	}
}
