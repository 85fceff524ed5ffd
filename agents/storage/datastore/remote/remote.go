// Package remote implements a client of the Proxmox Backup Server protocol: authentication,
// management calls, and the connections that write or read one snapshot.
package remote

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"etcpve/agents/kit/endpoint"
	"etcpve/agents/storage/datastore"
	"etcpve/agents/storage/datastore/manifest"
)

// Port is that of a backup server where nobody says another one.
const Port = "8007"

// Options say where a datastore is, and who uses it.
type Options struct {
	Host, Port  string
	Fingerprint string // of the server's certificate, if no authority vouches for it
	User        string // user@realm, or user@realm!token
	Password    string // or the token's secret
	Datastore   string
}

// maxList is the longest list of snapshots, in bytes: hundreds of thousands.
const maxList = 256 << 20

// answerWait is how long a server may take outside a session. Listing the snapshots of a large
// datastore on hard disks takes more than a minute.
const answerWait = 2 * time.Minute

// ticketLife is how long a ticket is used; it is good for longer.
const ticketLife = 15 * time.Minute

// A Store is a datastore on a server.
type Store struct {
	o Options

	mu     sync.Mutex // guards what follows
	client *endpoint.Client
	until  time.Time // when the client has to log in again
}

var _ datastore.Store = (*Store)(nil)

// New returns a datastore. Nobody is asked yet.
func New(o Options) *Store {
	if o.Port == "" {
		o.Port = Port
	}
	c := endpoint.NewVouched(o.Host, o.Port, o.Fingerprint)
	c.MaxReply, c.Timeout = maxList, answerWait
	return &Store{o: o, client: c}
}

// enter returns a client that says who asks.
func (s *Store) enter(ctx context.Context) (*endpoint.Client, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if time.Now().Before(s.until) {
		return s.client, nil
	}
	c := *s.client // others may be using the one that there is
	c.Header = http.Header{}
	if strings.Contains(s.o.User, "!") {
		c.Header.Set("Authorization", "PBSAPIToken="+s.o.User+":"+url.QueryEscape(s.o.Password))
	} else {
		var login struct{ Ticket, CSRFPreventionToken string }
		if err := c.Ask(ctx, http.MethodPost, "access/ticket", url.Values{"username": {s.o.User}, "password": {s.o.Password}}, &login); err != nil {
			return nil, s.about(err)
		}
		c.Header.Set("Cookie", (&http.Cookie{Name: "PBSAuthCookie", Value: url.QueryEscape(login.Ticket)}).String())
		c.Header.Set("CSRFPreventionToken", login.CSRFPreventionToken)
	}
	s.client, s.until = &c, time.Now().Add(ticketLife)
	return s.client, nil
}

// about says which server an error is of, and what is missing there.
func (s *Store) about(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("backup server %s: %w", s.o.Host, known(err))
}

// known is an error that callers can tell from others, if the server means one.
func known(err error) error {
	if refused, ok := errors.AsType[*endpoint.Refused](err); ok {
		switch refused.Code {
		case http.StatusNotFound:
			return fmt.Errorf("%w: %w", fs.ErrNotExist, err)
		case http.StatusForbidden:
			return fmt.Errorf("%w: %w", fs.ErrPermission, err)
		case http.StatusConflict:
			return fmt.Errorf("%w: %w", datastore.ErrBusy, err)
		}
	}
	return err
}

// ask asks about the datastore. What reads or removes has its parameters in the address,
// everything else in a form.
func (s *Store) ask(ctx context.Context, method, what string, values url.Values, into any) error {
	c, err := s.enter(ctx)
	if err != nil {
		return err
	}
	path := s.path(what)
	if method == http.MethodGet || method == http.MethodDelete {
		path, values = path+"?"+values.Encode(), nil
	}
	return s.about(c.Ask(ctx, method, path, values, into))
}

func (s *Store) path(what string) string {
	return "admin/datastore/" + url.PathEscape(s.o.Datastore) + "/" + what
}

// Datastores returns those that the user may see on the server.
func (s *Store) Datastores(ctx context.Context) (found []Datastore, err error) {
	c, err := s.enter(ctx)
	if err != nil {
		return nil, err
	}
	return found, s.about(c.Ask(ctx, http.MethodGet, "admin/datastore", nil, &found))
}

// A Datastore is what a server says of one.
type Datastore struct {
	Name    string `json:"store"`
	Comment string `json:"comment"`
}

// in are the parameters that name a namespace: none for the root.
func in(namespace string) url.Values {
	if namespace == "" {
		return url.Values{}
	}
	return url.Values{"ns": {namespace}}
}

// of are the parameters that name a snapshot.
func of(n datastore.Snapshot) url.Values {
	v := in(n.Namespace)
	v.Set("backup-type", n.Type)
	v.Set("backup-id", n.ID)
	v.Set("backup-time", strconv.FormatInt(n.Time.Unix(), 10))
	return v
}

// A listed is what the server says of a snapshot.
type listed struct {
	Type         string `json:"backup-type"`
	ID           string `json:"backup-id"`
	Time         int64  `json:"backup-time"`
	Size         int64
	Files        []manifest.File
	Owner        string
	Comment      string
	Fingerprint  string
	Protected    bool
	Keep         bool // by "prune" only
	Verification manifest.Result
}

func (l listed) info(namespace string) datastore.Info {
	i := datastore.Info{Snapshot: datastore.Snapshot{Namespace: namespace, Type: l.Type, ID: l.ID, Time: time.Unix(l.Time, 0).UTC()},
		Size: l.Size, Owner: l.Owner, Notes: l.Comment, Verified: l.Verification.State, VerifiedBy: l.Verification.UPID, Fingerprint: l.Fingerprint, Protected: l.Protected}
	for _, f := range l.Files {
		if f.Name == manifest.Name {
			i.ManifestSize = f.Size
		} else {
			i.Files = append(i.Files, f)
		}
	}
	return i
}

// Snapshots returns the finished ones. Of their notes, the server says the first line.
func (s *Store) Snapshots(ctx context.Context, namespace, id string) (all []datastore.Info, err error) {
	query := in(namespace)
	if id != "" {
		query.Set("backup-id", id)
	}
	var said []listed
	if err := s.ask(ctx, http.MethodGet, "snapshots", query, &said); err != nil {
		return nil, err
	}
	for _, l := range said {
		// One that is being written is listed with the files it has so far, and without a size.
		if l.Size > 0 || slices.ContainsFunc(l.Files, func(f manifest.File) bool { return f.Name == manifest.Name }) {
			all = append(all, l.info(namespace))
		}
	}
	return all, nil
}

// Forget removes a snapshot.
func (s *Store) Forget(ctx context.Context, n datastore.Snapshot) error {
	return s.ask(ctx, http.MethodDelete, "snapshots", of(n), nil)
}

// SetNotes replaces the notes.
func (s *Store) SetNotes(ctx context.Context, n datastore.Snapshot, notes string) error {
	v := of(n)
	v.Set("notes", notes)
	return s.ask(ctx, http.MethodPut, "notes", v, nil)
}

// Protect keeps a snapshot from being removed.
func (s *Store) Protect(ctx context.Context, n datastore.Snapshot, protected bool) error {
	v := of(n)
	v.Set("protected", strconv.FormatBool(protected))
	return s.ask(ctx, http.MethodPut, "protected", v, nil)
}

// Log adds the log of a snapshot.
func (s *Store) Log(ctx context.Context, n datastore.Snapshot, encoded []byte) error {
	c, err := s.enter(ctx)
	if err != nil {
		return err
	}
	return s.about(c.Send(ctx, http.MethodPost, s.path("upload-backup-log?"+of(n).Encode()), "application/octet-stream", bytes.NewReader(encoded), nil))
}

// Space returns how large the datastore is, and how full.
func (s *Store) Space(ctx context.Context) (total, used, available int64, err error) {
	var said struct{ Total, Used, Avail int64 }
	err = s.ask(ctx, http.MethodGet, "status", nil, &said)
	return said.Total, said.Used, said.Avail, err
}

// A Decided is what a rule of retention means for a snapshot.
type Decided struct {
	datastore.Info
	Keep bool
}

// Prune has the server apply rules, such as keep-last, to a group. With preview, nothing is
// removed.
func (s *Store) Prune(ctx context.Context, group datastore.Snapshot, keep map[string]int, preview bool) (all []Decided, err error) {
	v := of(group)
	v.Del("backup-time")
	for rule, n := range keep {
		if n > 0 && rule != "keep-all" { // without any, all are kept
			v.Set(rule, strconv.Itoa(n))
		}
	}
	if preview {
		v.Set("dry-run", "true")
	}
	var said []listed
	err = s.ask(ctx, http.MethodPost, "prune", v, &said)
	for _, l := range said {
		all = append(all, Decided{l.info(group.Namespace), l.Keep})
	}
	return all, err
}
