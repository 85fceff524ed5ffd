package serve

import (
	"context"
	"errors"
	"net"
	"net/http"
	"net/url"
	"path"
	"slices"
	"strings"

	"etcpve/agents/storage/datastore"
	"etcpve/agents/storage/datastore/blob"
	"etcpve/agents/storage/datastore/manifest"
)

// base is where the methods are by which backups are managed.
const base = "/api2/json/"

// A place is a datastore that somebody uses.
type place struct {
	*plea
	name  string
	store datastore.Store
}

// managing are the methods of a datastore.
var managing = map[string]func(*place) (any, error){
	"GET status":             (*place).status,
	"GET snapshots":          (*place).snapshots,
	"DELETE snapshots":       (*place).forget,
	"GET groups":             (*place).groups,
	"GET files":              (*place).files,
	"GET notes":              (*place).notes,
	"PUT notes":              (*place).setNotes,
	"GET protected":          (*place).protected,
	"PUT protected":          (*place).protect,
	"POST upload-backup-log": (*place).keepLog,
	"POST prune":             (*place).prune,
	"GET namespace":          (*place).namespaces,
	"POST namespace":         (*place).makeNamespace,
	"DELETE namespace":       (*place).removeNamespace,
}

// handler answers all requests. Sessions have the life of ctx.
func (a *Agent) handler(ctx context.Context) http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("POST "+base+"access/ticket", a.ticket)
	handle := func(path string, do func(*plea) (any, error)) {
		verb, path, _ := strings.Cut(path, " ")
		mux.HandleFunc(verb+" "+base+path, func(w http.ResponseWriter, r *http.Request) {
			p, err := a.hear(r)
			var data any
			if err == nil {
				data, err = do(p)
			}
			if err != nil {
				a.Log.Info("request refused", "method", r.Method, "path", r.URL.Path, "from", r.RemoteAddr, "err", err)
			}
			answer(w, data, err)
		})
	}
	handle("GET version", func(*plea) (any, error) { return version{"3.2", "1", ""}, nil })
	handle("GET admin/datastore", a.datastores)
	for what, do := range managing {
		verb, name, _ := strings.Cut(what, " ")
		handle(verb+" admin/datastore/{store}/"+name, func(p *plea) (any, error) {
			at, err := a.enter(p, p.PathValue("store"))
			if err != nil {
				return nil, err
			}
			return do(at)
		})
	}
	mux.HandleFunc("GET "+base+"backup", func(w http.ResponseWriter, r *http.Request) { a.session(ctx, w, r, backing) })
	mux.HandleFunc("GET "+base+"reader", func(w http.ResponseWriter, r *http.Request) { a.session(ctx, w, r, reading) })
	return mux
}

// A version is that of the server whose protocol this is.
type version struct {
	Version string `json:"version"`
	Release string `json:"release"`
	RepoID  string `json:"repoid"`
}

// hear finds out who asks for what.
func (a *Agent) hear(r *http.Request) (*plea, error) {
	caller, err := a.Who(r)
	if err != nil {
		a.Log.Info("caller refused", "from", r.RemoteAddr, "err", err)
		return nil, &refusal{http.StatusUnauthorized, errors.New("authentication failed")}
	}
	rights, err := a.Rights()
	if err != nil {
		return nil, err
	}
	values, err := parameters(r)
	return &plea{r, caller, rights, values}, err
}

// ticket lets people in by their password.
func (a *Agent) ticket(w http.ResponseWriter, r *http.Request) {
	values, err := parameters(r)
	if err != nil {
		answer(w, nil, err)
		return
	}
	from, _, _ := net.SplitHostPort(r.RemoteAddr)
	data, err := a.Enter(r.Context(), from, values.Get("username"), values.Get("password"))
	answer(w, data, err)
}

// enter opens a datastore for somebody who may do something there. Others do not learn
// whether there is one of that name.
func (a *Agent) enter(p *plea, name string) (*place, error) {
	if !p.may(name, all, own, audit) {
		return nil, forbidden("permission check failed (/storage/%s, %s)", name, own)
	}
	store, err := a.Open(name, p.caller.String())
	return &place{p, name, store}, err
}

type listedStore struct {
	Store string `json:"store"`
}

func (a *Agent) datastores(p *plea) (any, error) {
	names, err := a.Names()
	seen := []listedStore{}
	for _, name := range names {
		if p.may(name, all, own, audit) {
			seen = append(seen, listedStore{name})
		}
	}
	return seen, err
}

func (p *place) status() (any, error) {
	total, used, available, err := p.store.Space(p.Context())
	return map[string]int64{"total": total, "used": used, "avail": available}, err
}

// list returns what the caller may see of a namespace, of one type or group if that is said.
func (p *place) list() (found []datastore.Info, err error) {
	all, err := p.store.Snapshots(p.Context(), p.values.Get("ns"), p.values.Get("backup-id"))
	for _, i := range p.visible(p.name, all) {
		if kind := p.values.Get("backup-type"); kind == "" || kind == i.Type {
			found = append(found, i)
		}
	}
	return found, err
}

// A shown is what is said of a snapshot.
type shown struct {
	Type         string            `json:"backup-type"`
	ID           string            `json:"backup-id"`
	Time         int64             `json:"backup-time"`
	Size         int64             `json:"size"`
	Files        []shownFile       `json:"files"`
	Owner        string            `json:"owner"`
	Protected    bool              `json:"protected"`
	Comment      string            `json:"comment,omitempty"`
	Fingerprint  string            `json:"fingerprint,omitempty"`
	Verification map[string]string `json:"verification,omitempty"`
}

type shownFile struct {
	Name  string `json:"filename"`
	Crypt string `json:"crypt-mode,omitempty"`
	Size  int64  `json:"size,omitempty"`
}

func show(i datastore.Info) shown {
	s := shown{Type: i.Type, ID: i.ID, Time: i.Time.Unix(), Size: i.Size, Files: []shownFile{}, Owner: i.Owner, Protected: i.Protected, Fingerprint: i.Fingerprint}
	s.Comment, _, _ = strings.Cut(i.Notes, "\n")
	if i.Verified != "" {
		s.Verification = map[string]string{"state": i.Verified, "upid": ""}
	}
	for _, name := range slices.Concat(i.Files, []string{manifest.Name}) {
		s.Files = append(s.Files, shownFile{Name: name})
	}
	return s
}

func (p *place) snapshots() (any, error) {
	found, err := p.list()
	seen := []shown{}
	for _, i := range found {
		seen = append(seen, show(i))
	}
	return seen, err
}

// A group is what is said of all snapshots of one name.
type group struct {
	Type  string      `json:"backup-type"`
	ID    string      `json:"backup-id"`
	Last  int64       `json:"last-backup"`
	Count int         `json:"backup-count"`
	Files []shownFile `json:"files"`
	Owner string      `json:"owner"`
}

func (p *place) groups() (any, error) {
	found, err := p.list()
	groups, places := []*group{}, map[string]*group{}
	for _, i := range found {
		key := i.Type + "/" + i.ID
		g := places[key]
		if g == nil {
			g = &group{Type: i.Type, ID: i.ID, Owner: i.Owner}
			places[key], groups = g, append(groups, g)
		}
		g.Count++
		if at := i.Time.Unix(); at > g.Last {
			g.Last, g.Files = at, show(i).Files
		}
	}
	return groups, err
}

// one returns the snapshot that is meant, if the caller may do with it what is asked for.
func (p *place) one() (datastore.Snapshot, error) {
	n, err := snapshot(p.values)
	if err != nil {
		return n, err
	}
	owner, err := p.owner(n)
	if err == nil {
		err = p.touch(p.name, owner)
	}
	return n, err
}

// about reads the manifest of a snapshot.
func (p *place) about() (*manifest.Manifest, datastore.Snapshot, error) {
	n, err := p.one()
	if err != nil {
		return nil, n, err
	}
	source, err := p.store.Open(p.Context(), n)
	if err != nil {
		return nil, n, err
	}
	defer source.Close()
	encoded, err := source.File(p.Context(), manifest.Name)
	if err != nil {
		return nil, n, err
	}
	var everybody *blob.Key
	text, err := everybody.Decode(encoded)
	if err != nil {
		return nil, n, err
	}
	m, err := manifest.Parse(text, nil)
	return m, n, err
}

func (p *place) files() (any, error) {
	m, _, err := p.about()
	if err != nil {
		return nil, err
	}
	files := []shownFile{{Name: manifest.Name, Crypt: manifest.None}}
	for _, f := range m.Files {
		files = append(files, shownFile{f.Name, f.Crypt, f.Size})
	}
	return files, nil
}

func (p *place) notes() (any, error) {
	m, _, err := p.about()
	if err != nil {
		return nil, err
	}
	return m.Unprotected.Notes, nil
}

func (p *place) setNotes() (any, error) {
	n, err := p.one()
	if err == nil {
		err = p.store.SetNotes(p.Context(), n, p.values.Get("notes"))
	}
	return nil, err
}

func (p *place) protect() (any, error) {
	n, err := p.one()
	if err == nil {
		err = p.store.Protect(p.Context(), n, truth(p.values, "protected"))
	}
	return nil, err
}

func (p *place) forget() (any, error) {
	n, err := p.one()
	if err == nil {
		err = p.store.Forget(p.Context(), n)
	}
	return nil, err
}

// protected and owner look at what is listed.
func (p *place) info(n datastore.Snapshot) (datastore.Info, error) {
	all, err := p.store.Snapshots(p.Context(), n.Namespace, n.ID)
	if err != nil {
		return datastore.Info{}, err
	}
	for _, i := range all {
		if i.String() == n.String() {
			return i, nil
		}
	}
	return datastore.Info{}, &refusal{http.StatusNotFound, errors.New("there is no snapshot " + n.String())}
}

func (p *place) protected() (any, error) {
	n, err := p.one()
	if err != nil {
		return nil, err
	}
	i, err := p.info(n)
	return i.Protected, err
}

func (p *place) owner(n datastore.Snapshot) (string, error) {
	if o, ok := p.store.(datastore.Owned); ok {
		return o.Owner(p.Context(), n)
	}
	i, err := p.info(n)
	return i.Owner, err
}

func (p *place) keepLog() (any, error) {
	n, err := p.one()
	if err != nil {
		return nil, err
	}
	encoded, err := container(p.Request, url.Values{"encoded-size": {decimal(int(p.ContentLength))}})
	if err == nil {
		err = blob.CheckSum(encoded)
	}
	if err == nil {
		err = p.store.Log(p.Context(), n, encoded)
	}
	return nil, err
}

// spaces returns what knows namespaces.
func (p *place) spaces() (datastore.Namespacer, error) {
	n, ok := p.store.(datastore.Namespacer)
	if !ok {
		return nil, bad("datastore '%s' has no namespaces", p.name)
	}
	return n, nil
}

// A namespace is what is said of one.
type namespace struct {
	Name string `json:"ns"`
}

// namespaces returns those in a parent, and the parent itself, down to a depth below it.
func (p *place) namespaces() (any, error) {
	spaces, err := p.spaces()
	if err != nil {
		return nil, err
	}
	depth := int64(maxDepth)
	if p.values.Has("max-depth") {
		if depth, err = number(p.values, "max-depth"); err != nil {
			return nil, err
		}
	}
	all, err := spaces.Namespaces(p.Context())
	seen, parent := []namespace{}, p.values.Get("parent")
	for _, name := range all {
		below, inside := strings.CutPrefix(name, parent)
		if inside && (below == "" || parent == "" || below[0] == '/') && levels(name)-levels(parent) <= depth {
			seen = append(seen, namespace{name})
		}
	}
	return seen, err
}

// maxDepth is how deep namespaces may be.
const maxDepth = 7

func levels(name string) int64 {
	if name == "" {
		return 0
	}
	return int64(strings.Count(name, "/")) + 1
}

func (p *place) makeNamespace() (any, error) {
	name := path.Join(p.values.Get("parent"), p.values.Get("name"))
	spaces, err := p.changeable(name)
	if err == nil {
		err = spaces.MakeNamespace(p.Context(), name)
	}
	return name, err
}

func (p *place) removeNamespace() (any, error) {
	spaces, err := p.changeable(p.values.Get("ns"))
	if err == nil {
		err = spaces.RemoveNamespace(p.Context(), p.values.Get("ns"))
	}
	return nil, err
}

// changeable lets those change namespaces who may do so with all that is in them.
func (p *place) changeable(name string) (datastore.Namespacer, error) {
	if !p.may(p.name, all) {
		return nil, forbidden("permission check failed (/storage/%s, %s)", p.name, all)
	}
	if name == "" {
		return nil, bad("a namespace has to be named")
	}
	return p.spaces()
}
