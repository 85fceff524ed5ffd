package files

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"io"
	"io/fs"
	"log/slog"
	"maps"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"etcpve/agents/guest/guestkit"
	"etcpve/agents/guest/privilege"
	"etcpve/agents/kit/host"
	"etcpve/agents/kit/method"
	"etcpve/agents/kit/wait"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/hostfiles"
	"etcpve/cfs/format/redact"
	"etcpve/cfs/format/rights"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/layout"
)

// Accounts tells the numbers that users have on this machine, by their sorted names here. Who
// has none is left out.
type Accounts func(ctx context.Context, names []string) (map[string]uint32, error)

// People are those who may have rights on the mounted files. Rights are looked up once for
// all who are alike, as there may be thousands of users and guests.
type People struct {
	Names []string // of the realm pam, as name@pam

	User        func(name string) string          // the same for users with the same rights
	NamedGuests func(name string) map[uint32]bool // on all others, a user's rights depend only on InPool
	InPool      func(vmid uint32) bool
}

// An Authorizer tells the cluster file system what users of this node may do with files: the same
// as through the API.
type Authorizer struct {
	domain
	People   func() (People, error)
	Accounts Accounts
	Log      *slog.Logger

	names []string          // for whom the machine was asked last
	uids  map[string]uint32 // its answer
	asked time.Time
}

// NewJudge prepares a judge.
func NewJudge(o Options, people func() (People, error), accounts Accounts, log *slog.Logger) *Authorizer {
	return &Authorizer{domain: domain{o}, People: people, Accounts: accounts, Log: log}
}

const (
	// again is when a judge looks for the file system that is not there.
	again = time.Second
	// look is how often users are told anew though nothing has changed here: the machine may
	// have others, and access may have expired.
	look = time.Minute
)

// Run judges until ctx ends.
func (j *Authorizer) Run(ctx context.Context) error {
	for {
		// The file is missing while pmxcfs restarts.
		if err := j.serve(ctx); err != nil && !errors.Is(err, fs.ErrNotExist) {
			j.Log.Warn("non-root users of this node cannot access files for the moment", "err", err)
		}
		if wait.Sleep(ctx, again) != nil {
			return nil
		}
	}
}

// serve answers the file system until it ends, or ctx does. A read that waits comes back
// after a moment, with an empty line.
func (j *Authorizer) serve(ctx context.Context) error {
	f, err := os.OpenFile(j.Tree.Path(rights.File), os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer f.Close()
	var work sync.WaitGroup // some saves take a while to judge, by what a storage says
	defer work.Wait()
	in, told := bufio.NewReader(f), time.Time{}
	for ctx.Err() == nil {
		line, err := in.ReadBytes('\n')
		if err != nil {
			return err
		}
		var q rights.Question
		if len(line) > 1 {
			if err := json.Unmarshal(line, &q); err != nil {
				return err
			}
		} else if time.Since(told) < look {
			continue
		}
		if q.ID != 0 {
			work.Go(func() {
				a := rights.Answer{ID: q.ID}
				if q.Rollback != nil {
					a.RefusedChanges = j.judgeRollback(q.User, *q.Rollback)
				} else if err := j.judge(q); err != nil {
					a.Refused = err.Error()
				}
				if err := say(f, a); err != nil {
					j.Log.Warn("pmxcfs did not accept a permission decision", "path", q.Path, "err", err)
				}
			})
			continue
		}
		users, err := j.users(ctx)
		if err != nil {
			j.Log.Warn("cannot determine the file permissions of this node's users", "err", err)
		}
		if err := say(f, users); err != nil {
			return err
		}
		told = time.Now()
	}
	return nil
}

// say writes an answer at once, as others do.
func say(to io.Writer, a rights.Answer) error {
	text, err := json.Marshal(a)
	if err == nil {
		_, err = to.Write(append(text, '\n'))
	}
	return err
}

// callOf is a call by a user, if they may do anything at all.
func (d domain) callOf(name string) (*method.Call, error) {
	c := &method.Call{Caller: method.Caller{User: name}, Values: schema.Values{}}
	var err error
	c.Rights, err = d.Rights(c.Caller)
	return c, err
}

// judge returns why a user may not save a file, if that is so.
func (j *Authorizer) judge(q rights.Question) error {
	c, err := j.callOf(q.User)
	if err != nil {
		return err
	}
	if err := j.mayRead(c, q.Path, string(q.Old)); err != nil {
		return err
	}
	var before *string
	if q.Old != nil {
		text := string(q.Old)
		before = &text
	}
	if err := checkQuota(c, q.Path, string(q.Old), string(q.New)); err != nil {
		return err
	}
	if q.Begins {
		return method.Forbid(j.mayBegin(c, q.Path, string(q.Old), string(q.New)))
	}
	if problems := redact.CheckMasks(q.Path, string(q.New), string(q.Old)); len(problems) > 0 {
		return &problems[0]
	}
	return j.mayWrite(c, q.Path, before, string(q.New))
}

// mayBegin judges the first lines of what a guest's file is to say. What is missing may follow.
func (d domain) mayBegin(c *method.Call, name, before, begins string) error {
	g, ok := layout.GuestOf(name)
	if !ok {
		return nil // at the end
	}
	old, _ := guest.Parse(g.Kind, g.VMID, before)
	now, _ := guest.Parse(g.Kind, g.VMID, begins)
	all := old.Clone()
	for _, key := range now.Main.Keys() {
		all.Main.Set(key, now.Main.Get(key))
	}
	return d.Authorizer(c, g).Authorize(privilege.Change{Before: old, After: all})
}

// users tells all that users of this node may do.
func (j *Authorizer) users(ctx context.Context) (a rights.Answer, err error) {
	people, err := j.People()
	if err != nil || len(people.Names) == 0 {
		return a, err
	}
	slices.Sort(people.Names)
	if !slices.Equal(people.Names, j.names) || time.Since(j.asked) >= look {
		if j.uids, err = j.Accounts(ctx, people.Names); err != nil {
			return a, err
		}
		j.names, j.asked = people.Names, time.Now()
	}
	texts, err := j.shared()
	if err != nil {
		return a, err
	}
	guests, err := guestkit.All(j.Tree)
	if err != nil {
		return a, err
	}
	alike, classes := map[string]int{}, classify(guests, people.InPool)
	for name, uid := range j.uids {
		c, err := j.callOf(name)
		if err != nil { // disabled, or expired
			continue
		}
		kind := people.User(name)
		at, known := alike[kind]
		if !known {
			at = len(a.Users)
			alike[kind] = at
			a.Users = append(a.Users, j.rightsOn(c, texts))
			j.addGuests(&a.Users[at], c, classes, people.NamedGuests(name))
		}
		a.Users[at].Names[uid] = name
	}
	a.Classes = classes.paths()
	return a, nil
}

// rightsOn tells what a caller may do with files.
func (d domain) rightsOn(c *method.Call, texts map[string]string) rights.Users {
	u := rights.Users{Names: map[uint32]string{}}
	for path, text := range texts {
		if d.mayRead(c, path, text) != nil {
			continue
		}
		u.Read = append(u.Read, path)
		if d.mayEdit(c, path, text) == nil {
			u.Write = append(u.Write, path)
		}
	}
	return u
}

// shared are the files about nodes and the cluster, be they there or not, that others than
// root may be allowed to use. Of those that list things it has the texts.
func (d domain) shared() (texts map[string]string, err error) {
	texts = map[string]string{}
	nodes, err := d.Tree.ReadDir("nodes")
	if err != nil && !errors.Is(err, fs.ErrNotExist) { // a new tree has none yet
		return nil, err
	}
	for _, n := range nodes {
		texts["nodes/"+n.Name()+"/config"], texts[layout.HostFirewallPath(n.Name())] = "", ""
		for _, name := range hostfiles.Names {
			texts[hostfiles.Path(n.Name(), name)] = ""
		}
	}
	for name := range objects {
		if texts[name], _, err = d.read(name); err != nil {
			return nil, err
		}
	}
	return texts, nil
}

// mayEdit refuses a caller who may change nothing at all in a file. Whether a change is
// allowed depends on what is changed.
func (d domain) mayEdit(c *method.Call, name, text string) error {
	if c.Root() {
		return nil
	}
	if g, ok := layout.GuestOf(name); ok {
		return d.mayConfigure(c, g)
	}
	o, err := d.mayWhole(c, name)
	if o == nil {
		return err
	}
	things := sections(name, text)
	things[""] = thing{}
	refusal := nobody(name)
	for _, id := range slices.Sorted(maps.Keys(things)) {
		at, values := o.thing(things[id].kind, id)
		if refusal = d.use(c, name, "PUT "+at, values); refusal == nil {
			return nil
		}
	}
	return refusal
}

// A Runner runs commands.
type Runner interface {
	Run(ctx context.Context, c host.Command) ([]byte, error)
}

// Registered asks the machine for accounts, wherever it has them from.
func Registered(run Runner) Accounts {
	return func(ctx context.Context, names []string) (map[string]uint32, error) {
		found := map[string]uint32{}
		for some := range slices.Chunk(names, 1000) { // as long as a command may be
			argv := []string{"getent", "passwd", "--"}
			for _, name := range some {
				argv = append(argv, strings.TrimSuffix(name, "@pam"))
			}
			out, err := run.Run(ctx, host.Command{Argv: argv})
			_, hasExited := errors.AsType[*host.ExitError](err) // some have none; the others are told
			if err != nil && !hasExited {
				return nil, err
			}
			for line := range strings.Lines(string(out)) {
				f := strings.Split(line, ":")
				if len(f) < 3 {
					continue
				}
				uid, err := strconv.ParseUint(f[2], 10, 32)
				if _, asked := slices.BinarySearch(some, f[0]+"@pam"); asked && err == nil {
					found[f[0]+"@pam"] = uint32(uid)
				}
			}
		}
		return found, nil
	}
}
