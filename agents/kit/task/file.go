package task

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"etcpve/cfs/format/upid"
)

// A Request asks for a task.
type Request struct {
	Type   string
	ID     string // what it works on; may be empty
	User   string // who asked; default DefaultUser
	Params map[string]string
}

// A File is the file of a task: a request, or a task that was claimed.
type File struct {
	Name    string // "" if it is not there
	UPID    upid.UPID
	Request Request
	Status  string // how it ended; "" while it has not
	Ended   int64  // when, as Unix time
	Stop    bool   // somebody wants it to end
	Limit   int    // seconds it may take; 0 for no limit
	Written time.Time

	size int // in bytes
}

// silenced reports whether another node took this one for dead, and so does not
// know how the task ended.
func (f File) silenced() bool { return strings.HasPrefix(f.Status, unknown) }

// Fine reports whether the task has done what it was asked for.
func (f File) Fine() bool { return fine(f.Status) }

func parseFile(name, text string) File {
	f := File{Name: name, size: len(text), Request: Request{User: DefaultUser, Params: map[string]string{}}}
	if id, err := upid.Parse(name); err == nil {
		f.UPID = id
	}
	for line := range strings.Lines(text) {
		key, value, ok := strings.Cut(strings.TrimSpace(line), ":")
		if !ok || strings.HasPrefix(key, "#") {
			continue
		}
		switch value = strings.TrimSpace(value); key {
		case "type":
			f.Request.Type = value
		case "id":
			f.Request.ID = value
		case "user":
			f.Request.User = value
		case "status":
			f.Status = value
		case "endtime":
			f.Ended, _ = strconv.ParseInt(value, 10, 64) // 0, as while it runs, for what is no number
		case "stop":
			f.Stop = value != "" && value != "0"
		case "time-limit":
			f.Limit, _ = strconv.Atoi(value) // 0, which is none, for what is no number
		default:
			if isParameter(key) {
				f.Request.Params[key] = decode(value)
			}
		}
	}
	return f
}

// String is the request as a file.
func (r Request) String() string {
	var b strings.Builder
	add := func(key, value string) {
		if value != "" {
			b.WriteString(line(key, value))
		}
	}
	add("type", r.Type)
	add("id", r.ID)
	add("user", r.User)
	for _, key := range slices.Sorted(maps.Keys(r.Params)) {
		b.WriteString(line(key, r.Params[key])) // an empty one too: it may remove a setting
	}
	return b.String()
}

// blank stands for a value of one space, such as a boot order without devices. Without it
// the value would be read as empty, which removes a setting.
const blank = "%20"

func line(key, value string) string {
	if value == " " {
		return fmt.Sprintf("%s: %s\n", key, blank)
	}
	return fmt.Sprintf("%s: %s\n", key, escape.Replace(value))
}

func decode(value string) string {
	if value == blank {
		return " "
	}
	return unescape.Replace(value)
}

// escaping keeps a value on its line.
var (
	escape   = strings.NewReplacer("%", "%25", "\n", "%0A", "\r", "%0D")
	unescape = strings.NewReplacer("%25", "%", "%0A", "\n", "%0D", "\r")
)
