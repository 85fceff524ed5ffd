package remote

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"strconv"
	"strings"
	"sync"
	"time"

	"etcpve/cfs/format/guest"
	"etcpve/cfs/layout"
)

// Versions of the commands. The target names the ones that it takes, and the source chooses.
const (
	version       = 3
	oldestVersion = 2
	identitySince = 3 // the command identity, and a uid in the configuration
)

// Commands of the sender. Those that fill a volume, a disk or the memory name a
// socket, to which a connection of its own leads.
const (
	cmdVersion   = "version"
	cmdIdentity  = "identity" // the guest's uid
	cmdLimit     = "bwlimit"
	cmdImport    = "disk-import"       // a volume out of the stream that follows
	cmdImported  = "query-disk-import" // has it come?
	cmdDisk      = "disk"              // a volume that QEMU will fill
	cmdConfig    = "config"            // the configuration, with the volumes that were made
	cmdStart     = "start"             // a QEMU that waits, or a container that has come
	cmdCloseDisk = "nbdstop"           // all disks are filled
	cmdResume    = "resume"            // the guest goes on
	cmdTrim      = "fstrim"
	cmdStop      = "stop"
	cmdUnlock    = "unlock" // it has come
	cmdTicket    = "ticket" // for a socket
	cmdQuit      = "quit"
)

// A command is one line. Fields that a command does not have are left out, as Proxmox
// VE refuses them.
type command struct {
	Cmd string `json:"cmd"`

	// disk-import, disk
	Storage       string         `json:"storage,omitempty"`
	Format        string         `json:"format,omitempty"`
	VolumeName    string         `json:"volname,omitempty"`
	ExportFormats string         `json:"export_formats,omitempty"`
	WithSnapshots number         `json:"with_snapshots,omitempty"`
	AllowRename   number         `json:"allow_rename,omitempty"`
	Drive         map[string]any `json:"drive,omitempty"`
	Sparse        number         `json:"sparse,omitempty"` // runs of zeros are encoded; only if the reply to version has offered it

	// identity
	UID         string `json:"uid,omitempty"`
	AllowNewUID number `json:"allow-new-uid,omitempty"`

	// config
	Conf     string `json:"conf,omitempty"`
	Firewall string `json:"firewall-config,omitempty"`

	Start   *startParams   `json:"start_params,omitempty"`
	Migrate *migrateParams `json:"migrate_opts,omitempty"`

	// bwlimit
	Storages  []string `json:"storages,omitempty"`
	Operation string   `json:"operation,omitempty"`
	Limit     number   `json:"bwlimit,omitempty"` // KiB/s

	Path    string `json:"path,omitempty"`    // ticket
	Cleanup number `json:"cleanup,omitempty"` // quit
}

// startParams are what the state of a VM needs.
type startParams struct {
	StateFile string `json:"statefile"`
	Machine   string `json:"forcemachine,omitempty"`
	CPU       string `json:"forcecpu,omitempty"`
	HostMTU   string `json:"nets-host-mtu,omitempty"`
	SkipLock  number `json:"skiplock"`
}

// runningMTU is the key that has the MTUs of a saved state.
const runningMTU = "running-nets-host-mtu"

// check refuses what is none of what it should be: it becomes part of the command line
// of QEMU, where the options of a machine can name any file.
func (p *startParams) check() error {
	for key, value := range map[string]string{"runningmachine": p.Machine, "runningcpu": p.CPU, runningMTU: p.HostMTU} {
		if value == "" {
			continue
		}
		if err := guest.Keys(layout.QEMU)[key].Check(value); err != nil {
			return fmt.Errorf("%s: %w", key, err)
		}
	}
	return nil
}

type migrateParams struct {
	From       string           `json:"migratedfrom"`
	Type       string           `json:"type"`
	RemoteNode string           `json:"remote_node"`
	NBDVersion number           `json:"nbd_proto_version"`
	NBD        map[string]drive `json:"nbd"` // by key
}

// A drive is one that QEMU fills.
type drive struct {
	Volume string `json:"volid,omitempty"`
	Text   string `json:"drivestr"` // as in a configuration
	URI    string `json:"nbd_uri,omitempty"`
}

// A reply is the line that answers.
type reply struct {
	Success bool   `json:"success"`
	Message string `json:"msg,omitempty"`

	API    number `json:"api,omitempty"`
	Age    number `json:"age,omitempty"`
	Sparse number `json:"sparse,omitempty"` // volumes may come with runs of zeros encoded; Proxmox VE and older releases do not say so
	Limit  number `json:"bwlimit,omitempty"`
	Ticket string `json:"ticket,omitempty"`

	Identity *adoption `json:"identity,omitempty"`

	// disk-import, query-disk-import
	Socket string `json:"socket,omitempty"`
	Format string `json:"format,omitempty"`
	Status string `json:"status,omitempty"`

	// query-disk-import, disk
	Volume string `json:"volid,omitempty"`
	Drive  string `json:"drivestr,omitempty"`

	// start
	Migrate *listening       `json:"migrate,omitempty"`
	Drives  map[string]drive `json:"drives,omitempty"`
}

// listening says where a QEMU waits.
type listening struct {
	Proto   string   `json:"proto"`
	Address string   `json:"addr"`
	Sockets []string `json:"unix_sockets,omitempty"`
}

// States of an import.
const (
	importPending  = "pending"
	importComplete = "complete"
	importFailed   = "error"
)

// A number may be written as a text, as Perl does now and then.
type number int64

// UnmarshalJSON reads a number, the text of one, a boolean or null.
func (n *number) UnmarshalJSON(text []byte) error {
	switch s := strings.Trim(string(text), `"`); s {
	case "null", "", "false":
		*n = 0
	case "true":
		*n = 1
	default:
		f, err := strconv.ParseFloat(s, 64)
		if err != nil {
			return fmt.Errorf("'%s' is not a number", s)
		}
		*n = number(f)
	}
	return nil
}

// maxLine is the longest line: a configuration and its firewall, escaped.
const maxLine = 8 << 20

// A line is the connection for commands.
type line struct {
	conn net.Conn
	in   *bufio.Scanner
}

func newLine(conn net.Conn) *line {
	in := bufio.NewScanner(conn)
	in.Buffer(nil, maxLine)
	return &line{conn: conn, in: in}
}

// read reads one line into a value.
func (l *line) read(into any) error {
	if !l.in.Scan() {
		if err := l.in.Err(); err != nil {
			return err
		}
		return errClosed
	}
	return json.Unmarshal(l.in.Bytes(), into)
}

// errClosed says that the other end has hung up.
var errClosed = errors.New("the other cluster closed the connection during the migration; see the task log there")

func (l *line) write(value any) error {
	text, err := json.Marshal(value)
	if err == nil {
		_, err = l.conn.Write(append(text, '\n'))
	}
	return err
}

// A refusal is an answer that says no. Any other error leaves open what was done.
type refusal string

func (r refusal) Error() string { return string(r) }

// An asker sends commands and hears answers. It notices at once when the other end is
// gone, also while nothing is asked.
type asker struct {
	*line
	mu      sync.Mutex // one command at a time
	replies chan reply
	gone    chan struct{} // closed when nothing comes any more, because of err
	err     error
}

// newAsker listens on a connection until that is closed.
func newAsker(conn net.Conn) *asker {
	a := &asker{line: newLine(conn), replies: make(chan reply), gone: make(chan struct{})}
	go func() {
		defer close(a.gone)
		for a.err == nil {
			var r reply
			if a.err = a.read(&r); a.err == nil {
				a.replies <- r
			}
		}
	}()
	return a
}

// close hangs up and returns when nobody listens any more.
func (a *asker) close() {
	a.conn.Close()
	for {
		select {
		case <-a.replies: // nobody has waited for it
		case <-a.gone:
			return
		}
	}
}

// replyWait is how long the answer to a command may take. A volume may have to be made,
// a QEMU to be started.
const replyWait = 10 * time.Minute

// ask sends a command and waits for its answer. One that does not come ends the
// connection: the next answer would be taken for it.
func (a *asker) ask(ctx context.Context, c command) (r reply, err error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	ctx, cancel := context.WithTimeout(ctx, replyWait)
	defer cancel()
	defer context.AfterFunc(ctx, func() { a.conn.Close() })()
	if err = a.write(c); err == nil {
		select {
		case r = <-a.replies:
		case <-a.gone:
			err = a.err
		}
	}
	switch {
	case err != nil:
		err = errors.Join(err, ctx.Err())
	case !r.Success:
		err = refusal(strings.TrimSpace(r.Message))
	}
	if err != nil {
		return r, fmt.Errorf("%s: %w", c.Cmd, err)
	}
	return r, nil
}
