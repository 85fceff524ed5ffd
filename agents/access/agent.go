package access

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"io/fs"
	"log/slog"
	"sync"
	"time"

	"etcpve/agents/kit/lock"
	"etcpve/agents/kit/reconcile"
	"etcpve/cfs/format/kept"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout/pvefs"
)

// Options say where an agent works. All are required.
type Options struct {
	Tree   pvefs.Tree // where the cluster file system is mounted
	Node   string     // the local node
	Realms Realms     // whose directories are checked
	Log    *slog.Logger
}

// An Agent replaces the key that signs tickets, every day and whenever its two
// files do not belong together. The first one is made with the other keys of a
// cluster, by "pvecm updatecerts". It also runs the daily check of directory users.
type Agent struct {
	Options
	now  func() time.Time
	loop func() *reconcile.Loop
}

// NewAgent prepares an agent.
func NewAgent(o Options) *Agent {
	a := &Agent{Options: o, now: time.Now}
	a.loop = sync.OnceValue(func() *reconcile.Loop {
		// While another node replaces the key, its files do not belong together for a moment: they have to settle.
		return reconcile.NewLoop(a, reconcile.Options{Name: "access", Tree: a.Tree, Node: a.Node, Resync: look, Settle: time.Second, Log: a.Log, Keys: reconcile.OneKey(publicKey)})
	})
	return a
}

const (
	keyLife = 24 * time.Hour
	keyBits = 2048
	keyLock = "authkey" // the lock's name, as other tools know it
	look    = 10 * time.Minute
)

// A Pair is what the files show of the key that signs tickets.
type Pair struct {
	Whole bool // both files are there and belong together

	// Returning is set after an accident such as rm -r: the file system restores the old key.
	Returning bool
}

// A Replacement is the one thing that the agent does.
type Replacement struct{ Reason string }

func (Replacement) String() string { return "rotate the ticket signing key" }

// Describe returns the replacement as data.
func (r Replacement) Describe() reconcile.Step {
	return reconcile.Step{Object: "ticket key", Verb: "replace", Reason: r.Reason}
}

// Loop returns the loop of the agent.
func (a *Agent) Loop() *reconcile.Loop { return a.loop() }

// Run works until ctx ends.
func (a *Agent) Run(ctx context.Context) error {
	ctx, stop := context.WithCancel(ctx)
	var checking sync.WaitGroup
	defer checking.Wait()
	defer stop()
	checking.Go(func() { dailyCheck{a.Options}.run(ctx) })
	return a.Loop().Run(ctx)
}

// Desired reads the files of the key.
func (a *Agent) Desired(v *view.View, _ string) (Pair, error) {
	privateText, e1 := v.Read(privateKey)
	publicText, e2 := v.Read(publicKey)
	if (e1 != nil || e2 != nil) && a.isReturning(v, e1 == nil) {
		return Pair{Returning: true}, nil
	}
	if e1 != nil {
		return Pair{}, pvefs.IgnoreMissing(e1)
	}
	private, err := parsePrivateKey(privateText)
	if err != nil || e2 != nil {
		return Pair{}, errors.Join(err, pvefs.IgnoreMissing(e2))
	}
	public, err := parsePublicKey(publicKey, publicText)
	return Pair{Whole: err == nil && private.PublicKey.Equal(public)}, err
}

// isReturning tells an accident from the request for a new key, which is to remove the private
// key and no other.
func (a *Agent) isReturning(v *view.View, hasPrivate bool) bool {
	isRemoved := func(path string) bool {
		_, err := v.Read(kept.Removed.Path(path))
		return err == nil
	}
	return hasPrivate && isRemoved(publicKey) || isRemoved(formKey) || isRemoved("nodes/"+a.Node+"/pve-ssl.key")
}

// Observe returns the age of the key, 0 if there is none.
func (a *Agent) Observe(context.Context, string, Pair) (time.Duration, error) {
	info, err := a.Tree.Stat(publicKey)
	if err != nil {
		return 0, pvefs.IgnoreMissing(err)
	}
	return a.now().Sub(info.ModTime()), nil
}

// Plan replaces a key that is too old, or as far in the future: the clock that
// made it was wrong, and the key would be kept for as long.
func (a *Agent) Plan(pair Pair, age time.Duration) []Replacement {
	switch {
	case pair.Returning:
	case !pair.Whole:
		return []Replacement{{"its private and public files are missing or do not match"}}
	case age.Abs() >= keyLife:
		return []Replacement{{"it is more than a day old"}}
	}
	return nil
}

// currentPlan plans for the files as they are now.
func (a *Agent) currentPlan(ctx context.Context) ([]Replacement, error) {
	pair, e1 := a.Desired(view.Of(a.Tree), publicKey)
	age, e2 := a.Observe(ctx, publicKey, pair)
	return a.Plan(pair, age), errors.Join(e1, e2)
}

// Apply replaces the key, unless another node has done so.
func (a *Agent) Apply(ctx context.Context, _ string, _ Replacement) error {
	return lock.With(ctx, a.Tree, keyLock, func(ctx context.Context) error {
		plan, err := a.currentPlan(ctx)
		if err != nil || len(plan) == 0 {
			return err
		}
		return a.replace()
	})
}

// replace writes a new pair. Until the last step tickets are signed with the old
// key, which is known by then as the one before; and what an interruption leaves
// does not belong together, so that it is done again.
func (a *Agent) replace() error {
	key, err := rsa.GenerateKey(rand.Reader, keyBits)
	if err != nil {
		return err
	}
	switch old, err := readPrivateKey(a.Tree); {
	case err == nil:
		if err := a.writePublic(oldPublicKey, &old.PublicKey); err != nil {
			return err
		}
	case !errors.Is(err, fs.ErrNotExist):
		return err
	}
	if err := a.writePublic(publicKey, &key.PublicKey); err != nil {
		return err
	}
	return a.write(privateKey, &pem.Block{Type: "RSA PRIVATE KEY", Bytes: x509.MarshalPKCS1PrivateKey(key)})
}

func (a *Agent) writePublic(name string, key *rsa.PublicKey) error {
	der, err := x509.MarshalPKIXPublicKey(key)
	if err != nil {
		return err
	}
	return a.write(name, &pem.Block{Type: "PUBLIC KEY", Bytes: der})
}

func (a *Agent) write(name string, block *pem.Block) error {
	var text bytes.Buffer
	if err := pem.Encode(&text, block); err != nil {
		return err
	}
	return a.Tree.Save(name, text.Bytes())
}

// Report has the key looked at again when it is due.
func (a *Agent) Report(_ string, _ Pair, age time.Duration, err error) reconcile.Report {
	if err != nil {
		return reconcile.Report{}
	}
	return reconcile.Report{Again: max(keyLife-age, time.Second)}
}
