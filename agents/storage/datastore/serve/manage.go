package serve

import (
	"context"
	"errors"
	"net"
	"net/http"
	"net/url"
	"strings"

	"etcpve/agents/storage/datastore"
	"etcpve/agents/storage/datastore/blob"
	"etcpve/agents/storage/datastore/manifest"
)

// base is where the methods are by which backups are managed.
const base = "/api2/json/"

// An openStore is a datastore that somebody uses.
type openStore struct {
	*plea
	name       string
	store      datastore.Store
	checkOwner func(id string) error
}

// managing are the methods of a datastore.
var managing = map[string]func(*openStore) (any, error){
	"GET status":             (*openStore).status,
	"GET snapshots":          (*openStore).snapshots,
	"DELETE snapshots":       (*openStore).forget,
	"GET groups":             (*openStore).groups,
	"DELETE groups":          (*openStore).forgetGroup,
	"POST change-owner":      (*openStore).changeOwner,
	"POST gc":                (*openStore).collectGarbage,
	"GET files":              (*openStore).files,
	"GET notes":              (*openStore).notes,
	"PUT notes":              (*openStore).setNotes,
	"GET protected":          (*openStore).protected,
	"PUT protected":          (*openStore).protect,
	"POST upload-backup-log": (*openStore).keepLog,
	"POST prune":             (*openStore).prune,
	"GET namespace":          (*openStore).namespaces,
	"POST namespace":         (*openStore).makeNamespace,
	"DELETE namespace":       (*openStore).removeNamespace,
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
func (a *Agent) enter(p *plea, name string) (*openStore, error) {
	if !p.may(name, all, own, audit) {
		return nil, forbidden("permission check failed (/storage/%s, %s)", name, own)
	}
	store, err := a.Open(name, p.caller.String())
	return &openStore{p, name, store, a.CheckOwner}, err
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

func (p *openStore) status() (any, error) {
	total, used, available, err := p.store.Space(p.Context())
	return map[string]int64{"total": total, "used": used, "avail": available}, err
}

// list returns what the caller may see of a namespace, of one type or group if that is said.
func (p *openStore) list() (found []datastore.Info, err error) {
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
	Type         string           `json:"backup-type"`
	ID           string           `json:"backup-id"`
	Time         int64            `json:"backup-time"`
	Size         int64            `json:"size"`
	Files        []shownFile      `json:"files"`
	Owner        string           `json:"owner,omitempty"`
	Protected    bool             `json:"protected"`
	Comment      string           `json:"comment,omitempty"`
	Fingerprint  string           `json:"fingerprint,omitempty"`
	Verification *manifest.Result `json:"verification,omitempty"`
}

type shownFile struct {
	Name  string `json:"filename"`
	Crypt string `json:"crypt-mode,omitempty"`
	Size  int64  `json:"size,omitempty"`
}

func show(i datastore.Info) shown {
	s := shown{Type: i.Type, ID: i.ID, Time: i.Time.Unix(), Size: i.Size, Files: showFiles(i), Owner: i.Owner, Protected: i.Protected, Fingerprint: i.Fingerprint}
	s.Comment, _, _ = strings.Cut(i.Notes, "\n")
	if i.Verified == datastore.Sound || i.Verified == datastore.Failed {
		s.Verification = &manifest.Result{State: i.Verified, UPID: manifest.ServerUPID(i.VerifiedBy)}
	}
	return s
}

// showFiles lists the files of a manifest, and the manifest itself.
func showFiles(i datastore.Info) (files []shownFile) {
	for _, f := range i.Files {
		files = append(files, shownFile{f.Name, f.Crypt, f.Size})
	}
	return append(files, shownFile{manifest.Name, manifest.None, i.ManifestSize})
}

// collectGarbage refuses "proxmox-backup-client garbage-collect" and names the command to use instead.
func (p *openStore) collectGarbage() (any, error) {
	return nil, &refusal{http.StatusNotImplemented, errors.New("garbage is collected daily by the node; to do it now, run 'pvesm collect " + p.name + "' there")}
}

func (p *openStore) snapshots() (any, error) {
	found, err := p.list()
	seen := []shown{}
	for _, i := range found {
		seen = append(seen, show(i))
	}
	return seen, err
}

// one returns the snapshot that is meant, if the caller may do with it what is asked for.
func (p *openStore) one() (datastore.Snapshot, error) {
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

// readManifest returns the manifest of a snapshot, and the size of its file in bytes.
func (p *openStore) readManifest() (*manifest.Manifest, int64, error) {
	n, err := p.one()
	if err != nil {
		return nil, 0, err
	}
	source, err := p.store.Open(p.Context(), n)
	if err != nil {
		return nil, 0, err
	}
	defer source.Close()
	encoded, err := source.File(p.Context(), manifest.Name)
	if err != nil {
		return nil, 0, err
	}
	var everybody *blob.Key
	text, err := everybody.Decode(encoded)
	if err != nil {
		return nil, 0, err
	}
	m, err := manifest.Parse(text, nil)
	return m, int64(len(encoded)), err
}

func (p *openStore) files() (any, error) {
	m, size, err := p.readManifest()
	if err != nil {
		return nil, err
	}
	return showFiles(datastore.Info{Files: m.Files, ManifestSize: size}), nil
}

func (p *openStore) notes() (any, error) {
	m, _, err := p.readManifest()
	if err != nil {
		return nil, err
	}
	return m.Unprotected.Notes, nil
}

func (p *openStore) setNotes() (any, error) {
	n, err := p.one()
	if err == nil {
		err = p.store.SetNotes(p.Context(), n, p.values.Get("notes"))
	}
	return nil, err
}

func (p *openStore) protect() (any, error) {
	n, err := p.one()
	if err != nil {
		return nil, err
	}
	protected, err := boolean(p.values, "protected")
	if err != nil {
		return nil, err
	}
	return nil, p.store.Protect(p.Context(), n, protected)
}

func (p *openStore) forget() (any, error) {
	n, err := p.one()
	if err == nil {
		err = p.store.Forget(p.Context(), n)
	}
	return nil, err
}

// protected and owner look at what is listed.
func (p *openStore) info(n datastore.Snapshot) (datastore.Info, error) {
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

func (p *openStore) protected() (any, error) {
	n, err := p.one()
	if err != nil {
		return nil, err
	}
	i, err := p.info(n)
	return i.Protected, err
}

func (p *openStore) owner(n datastore.Snapshot) (string, error) {
	if o, ok := p.store.(datastore.GroupManager); ok {
		return o.Owner(p.Context(), n)
	}
	i, err := p.info(n)
	return i.Owner, err
}

func (p *openStore) keepLog() (any, error) {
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
