package gitops

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"etcpve/agents/gitops/gitcall"
	"etcpve/agents/kit/reconcile"
	"etcpve/agents/kit/tx"
	"etcpve/agents/treesync"
	"etcpve/cfs/format"
	"etcpve/cfs/format/definitions"
	"etcpve/cfs/format/lazyregexp"
	"etcpve/cfs/format/rules/merge"
	"etcpve/cfs/format/rules/refs"
	"etcpve/cfs/format/view"
	"etcpve/cfs/layout"
)

// A round fetches the branch once, applies its new commits, and deals with local changes.
type round struct {
	*Agent
	settings
	config []byte // the content of gitops.cfg

	identities treesync.Identities // as of state.Commit
	dropped    []ownPush           // the first ones of state.OwnPushes, if a force push has removed them

	removed map[uint32]bool // the VMIDs whose reuse this round has dealt with

	state   state
	head    string
	facts   []reconcile.Line // before all lines of lists
	plan    []string
	drift   []string
	skipped []string // the files that changesTo has last left alone, with the reasons
	pending []reconcile.Pending
}

// A refusal is why a commit is not applied, though a later one may be.
type refusal struct{ error }

// Limits of a round.
const (
	maxAttempts      = 5 // of a transaction whose files agents change meanwhile
	failuresToNotify = 3 // fetches that fail in a row
	maxListed        = 100
	maxSubject       = 200
	unknownAuthor    = "unknown@git"
	agentAuthor      = "gitops@cluster"
)

func short(hash string) string { return hash[:min(len(hash), 12)] }

func (r *round) run(ctx context.Context) (err error) {
	if r.state, err = r.readState(); err != nil || r.state.Node != r.Node {
		return err
	}
	if r.state.Path != r.Path { // the applied files are not those of this directory
		r.state = state{Node: r.Node, Path: r.Path, text: r.state.text}
	}
	if r.identities, err = r.readIdentities(); err != nil {
		return err
	}
	if r.usesSSH() {
		key, err := r.publicKey()
		if err != nil {
			return err
		}
		r.facts = append(r.facts, reconcile.Line{Key: "public-key", Value: key})
	}
	commits, err := r.fetch(ctx)
	reachable := err == nil
	if r.planOnly && reachable {
		err = r.planHead(ctx, commits)
	} else if reachable {
		err = r.applyAll(ctx, commits)
	}
	return errors.Join(err, r.handleDrift(ctx, reachable && !r.planOnly), r.learnIdentities(ctx))
}

// fetch returns the commits that are to be applied.
func (r *round) fetch(ctx context.Context) ([]gitcall.Commit, error) {
	known := slices.DeleteFunc([]string{r.state.Pushed, r.state.Commit}, func(hash string) bool { return hash == "" })
	fetched, err := r.Fetch(ctx, known...)
	if err != nil {
		if r.isLocal() && len(r.nodes) != 1 {
			err = fmt.Errorf("%w (node %s looks for this path; if only one node has it, name that node with 'nodes:' in %s)", err, r.Node, definitions.GitOpsFile)
		}
		if r.failures++; r.failures == failuresToNotify && ctx.Err() == nil {
			r.tell(ctx, "warning", "The git repository cannot be fetched", err.Error())
		}
		return nil, err
	}
	if r.failures, r.head = 0, fetched.Head; r.conflictsAt != r.head+r.origin() {
		r.conflicts = nil
	}
	switch {
	case fetched.Since != "" && fetched.Since == r.state.Pushed:
		err = r.recordPushed(ctx)
	case fetched.Since != "" && r.state.Origin != r.origin():
		r.state.Origin = r.origin()
		err = r.saveState(&r.state)
	case fetched.Since == "" && r.state.Origin != r.origin() && fetched.Related:
		fetched.Commits[0].Subject = "(another branch) " + fetched.Commits[0].Subject
	case fetched.Since == "" && r.state.Origin != r.origin(): // another repository: its first commit removes nothing
		r.state.revision, r.state.OwnPushes, r.identities = revision{}, nil, treesync.Identities{}
	case fetched.Since == "" && r.state.Commit != "" && r.refuseForcePush:
		fetched.Commits[0].Untrusted = fmt.Sprintf("the branch no longer contains the applied commit %s; set 'force-push: follow' to accept that", short(r.state.Commit))
	case fetched.Since == "" && r.state.Commit != "":
		fetched.Commits[0].Subject = "(force push) " + fetched.Commits[0].Subject
		r.dropped, err = r.findDroppedPushes(ctx)
	case len(fetched.Commits) == 0 && len(r.state.Freed) > 0:
		fetched.Commits = []gitcall.Commit{{Hash: r.head, Subject: "(force push) Take back the removal of guests"}}
	}
	return fetched.Commits, err
}

// applyAll applies commits in order. The changes of a refused commit come with the next one that
// is accepted. A refused head is tried in each round, because the cause may be in the cluster.
func (r *round) applyAll(ctx context.Context, commits []gitcall.Commit) error {
	steps, err := r.foldCommits(ctx, commits)
	if err != nil {
		return err
	}
	r.removed = map[uint32]bool{}
	for _, next := range steps {
		c, err := next.Commit, r.apply(ctx, next)
		if _, isDelayed := errors.AsType[delay](err); isDelayed {
			r.pending = append(r.pending, reconcile.Pending{Key: "commit", Reason: fmt.Sprintf("%s is not applied yet: %v", short(c.Hash), err)})
			return nil
		}
		if _, isRefused := errors.AsType[refusal](err); isRefused && r.state.Refused != c.Hash {
			r.state.Refused = c.Hash
			if err := r.saveState(&r.state); err != nil {
				return err
			}
			r.tell(ctx, "error", fmt.Sprintf("Git commit %s by %s was refused", short(c.Hash), authorOf(c)), err.Error())
		}
		if _, isRefused := errors.AsType[refusal](err); isRefused && c.Hash == r.head {
			return fmt.Errorf("commit %s by %s was refused: %w", short(c.Hash), authorOf(c), err)
		} else if err != nil && !isRefused {
			return fmt.Errorf("commit %s: %w", short(c.Hash), err)
		}
	}
	return nil
}

var authorForm = lazyregexp.New(`^[\w.+\[\]-]{1,64}@[\w.-]{1,63}$`)

func authorOf(c gitcall.Commit) string {
	if authorForm.MatchString(c.Email) {
		return c.Email
	}
	return unknownAuthor
}

func messageOf(c gitcall.Commit) string {
	return strings.ToValidUTF8(c.Subject[:min(len(c.Subject), maxSubject)], "") + " (git " + short(c.Hash) + ")"
}

// readCommit returns the files of a commit that may be applied.
func (r *round) readCommit(ctx context.Context, c gitcall.Commit) (gitcall.Snapshot, error) {
	if c.Untrusted != "" {
		return gitcall.Snapshot{}, refusal{errors.New(c.Untrusted)}
	}
	s, err := r.Read(ctx, c.Hash)
	switch {
	case err != nil:
	case s.Missing:
		err = errors.New("the commit is missing from this node's clone of the repository")
	case s.Invalid != "":
		err = refusal{errors.New(s.Invalid)}
	case len(s.Files) == 0:
		err = refusal{errors.New("it has no configuration files, such as storage.cfg or nodes/NODE/qemu-server/VMID.conf")}
	}
	return s, err
}

// appliedFiles returns the files of the applied revision, and nil if there is none or the local copy lacks it.
func (r *round) appliedFiles(ctx context.Context) (treesync.Files, error) {
	if r.state.Commit == "" {
		return nil, nil
	}
	if key := r.cacheKey(r.state.revision); r.appliedAs != key {
		s, err := r.Read(ctx, r.state.Commit)
		if err != nil || s.Files == nil {
			return nil, err
		}
		s.Files = r.state.Freed.removeFrom(s.Files)
		r.applied, r.appliedAs = s, key
	}
	return r.applied.Files, nil
}

func (r *round) cacheKey(v revision) string { return fmt.Sprint(v, r.Path) }

// changesTo returns what the files of a commit change in the tree.
func (r *round) changesTo(ctx context.Context, files treesync.Files) ([]treesync.Change, error) {
	base, err := r.appliedFiles(ctx)
	if err == nil && base == nil && r.state.Commit != "" {
		base, err = r.removedSinceLostCommit(files)
	} else if err == nil && base != nil {
		base, err = r.withoutDroppedPushes(ctx, base)
	}
	if err != nil {
		return nil, err
	}
	r.skipped = nil
	return r.compare(files, treesync.Options{Base: base, Identities: r.identities})
}

// compare merges some files into the tree, and adds those that it leaves alone to r.skipped.
func (r *round) compare(files treesync.Files, o treesync.Options) ([]treesync.Change, error) {
	o.Skip = func(path, reason string) { r.skipped = append(r.skipped, path+" ("+reason+")") }
	changes, err := treesync.Changes(r.Tree, files, o)
	if _, isBad := errors.AsType[*refs.RefusedError](err); isBad {
		err = refusal{err}
	}
	after := view.Of(r.Tree).With(treesync.Batch(changes))
	return slices.DeleteFunc(changes, func(c treesync.Change) bool { return r.isPowerUnderHA(c) && isPowerUnderHA(after, c) }), err
}

// removedSinceLostCommit stands in for an applied commit that no longer exists. It has only the paths
// that are to be removed, so all other files are compared with the tree as a whole.
func (r *round) removedSinceLostCommit(files treesync.Files) (treesync.Files, error) {
	paths, err := r.readFile(pathsFile)
	stays, base := map[uint32]bool{}, treesync.Files{}
	for path := range files {
		if g, isGuest := layout.GuestOf(path); isGuest {
			stays[g.VMID] = true
		}
	}
	for _, path := range strings.Fields(string(paths)) {
		if g, isGuest := layout.GuestOf(path); files[path] == nil && !(isGuest && stays[g.VMID]) {
			base[path] = []byte{}
		}
	}
	return base, err
}

func (r *round) apply(ctx context.Context, next step) error {
	s, err := r.readCommit(ctx, next.Commit)
	if err != nil {
		return err
	}
	m, err := r.removalBefore(ctx, next)
	if m != nil {
		if _, _, err = r.previewRemoval(ctx, m, s.Files); err == nil { // a commit with a syntax error removes nothing
			err = r.applyRevision(ctx, m.by, m.revision, m.snapshot)
		}
	}
	if err != nil {
		return err
	}
	for _, u := range next.reuses {
		r.removed[u.vmid] = true
	}
	return r.applyRevision(ctx, next.Commit, revision{Commit: next.Hash}, s)
}

// applyRevision merges the files of a revision into the tree, in the name of a commit.
func (r *round) applyRevision(ctx context.Context, c gitcall.Commit, v revision, s gitcall.Snapshot) (err error) {
	began := time.Now()
	var changes []treesync.Change
	for range maxAttempts {
		if changes, err = r.changesTo(ctx, s.Files); err != nil {
			return err
		}
		if err := cmp.Or(r.checkLocks(changes), r.checkSourceNodes(changes)); err != nil {
			return err
		}
		if err = r.commit(ctx, changes, v, s, tx.Options{Author: authorOf(c), Message: messageOf(c)}); !errors.Is(err, tx.ErrConflict) {
			break
		}
	}
	if errors.Is(err, tx.ErrRefused) {
		return refusal{err}
	} else if err != nil {
		return err
	}
	r.Log.Info("commit applied", "agent", "gitops", "commit", short(c.Hash), "author", authorOf(c), "files", len(changes), "took", time.Since(began).Round(time.Millisecond))
	if r.localChanges == "overwrite" { // local edits are meant to lose
		changes = nil
	}
	if conflict := describeConflicts(c, changes, r.skipped); conflict != "" {
		r.conflicts = append(r.conflicts, conflict)
		r.conflictsAt = r.head + r.origin()
		r.tell(ctx, "warning", "A git commit conflicts with local changes", conflict)
	}
	return nil
}

// describeConflicts names the keys that both a commit and somebody in the cluster have changed, if there are any.
func describeConflicts(c gitcall.Commit, changes []treesync.Change, skipped []string) string {
	places := map[merge.Side][]string{}
	for _, change := range changes {
		for _, conflict := range change.Conflicts {
			places[conflict.Winner] = append(places[conflict.Winner], change.Path+" ("+conflict.String()+")")
		}
	}
	var parts []string
	if replaced := places[merge.Wanted]; replaced != nil {
		parts = append(parts, fmt.Sprintf("commit %s replaced local edits of %s; they are in .history", short(c.Hash), strings.Join(limited(replaced), ", ")))
	}
	if kept := places[merge.Current]; kept != nil {
		parts = append(parts, fmt.Sprintf("commit %s was not applied to %s, because a local edit takes precedence", short(c.Hash), strings.Join(limited(kept), ", ")))
	}
	if skipped != nil {
		parts = append(parts, fmt.Sprintf("commit %s was not applied to %s", short(c.Hash), strings.Join(limited(skipped), ", ")))
	}
	return strings.Join(parts, "; ")
}

// commit makes changes and records a revision as applied, in one transaction.
func (r *round) commit(ctx context.Context, changes []treesync.Change, v revision, s gitcall.Snapshot, o tx.Options) error {
	next, hash := r.state, v.Commit
	if hash != r.state.Commit {
		next = state{Node: r.Node, Origin: r.origin(), Path: r.Path, OwnPushes: r.state.OwnPushes[len(r.dropped):]}
		if hash == r.state.Pushed {
			next.OwnPushes = append([]ownPush{{From: r.state.Commit, To: hash}}, next.OwnPushes[:min(len(next.OwnPushes), maxOwnPushes-1)]...)
		}
	}
	base, err := r.appliedFiles(ctx)
	if err != nil {
		return err
	}
	files, identities := treesync.Batch(changes), r.identities.After(base, s.Files, changes)
	next.revision, next.HasIdentities = v, true
	files[stateFile] = next.encode()
	if stored, _ := r.readFile(identitiesFile); !bytes.Equal(stored, identitiesRecord.Encode(identities)) {
		files[identitiesFile] = identitiesRecord.Encode(identities)
	}
	paths := []byte(strings.Join(treesync.Files(s.Files).Paths(), "\n") + "\n")
	if stored, _ := r.readFile(pathsFile); !bytes.Equal(stored, paths) {
		files[pathsFile] = paths
	}
	o.Expect = map[string][]byte{stateFile: r.state.text, definitions.GitOpsFile: r.config}
	for _, c := range changes {
		if c.From != "" {
			o.Expect[c.From] = c.Old
		} else {
			o.Expect[c.Path] = c.Old
		}
	}
	if _, err := tx.Commit(ctx, r.Tree, files, o); err != nil {
		return err
	}
	if hash != r.state.Commit {
		r.dropped = nil
	}
	next.text = files[stateFile]
	r.state, r.identities, r.applied, r.appliedAs = next, identities, s, r.cacheKey(v)
	return nil
}

// describe names a change with one of three verbs.
func describe(c treesync.Change, created, changed, removed string) string {
	switch {
	case c.From != "":
		return "move " + c.From + " to " + c.Path
	case c.Old == nil:
		return created + " " + c.Path
	case c.New == nil:
		return removed + " " + c.Path
	}
	return changed + " " + c.Path
}

// limited cuts a list so that the status stays within its size.
func limited(lines []string) []string {
	if len(lines) <= maxListed {
		return lines
	}
	return append(lines[:maxListed:maxListed], fmt.Sprintf("and %d more", len(lines)-maxListed))
}

// remarksOn lists what has no effect in a commit: other files, and unknown keys.
func remarksOn(s gitcall.Snapshot) (lines []reconcile.Line) {
	const most = 10
	for _, path := range s.Ignored[:min(len(s.Ignored), most)] {
		lines = append(lines, reconcile.Line{Key: "ignored", Value: path})
	}
	for _, path := range treesync.Files(s.Files).Paths() {
		_, warnings := format.Check(path, s.Files[path])
		for _, w := range warnings[:min(len(warnings), max(0, 2*most-len(lines)))] {
			lines = append(lines, reconcile.Line{Key: "warning", Value: w.Error()})
		}
	}
	return lines
}

// report returns the status of gitops.cfg after the round.
func (r *round) report(err error) reconcile.Report {
	report := reconcile.Report{Path: definitions.GitOpsFile, Content: r.config, Pending: r.pending}
	add := func(key string, values ...string) {
		for _, value := range values {
			if value != "" {
				report.Lines = append(report.Lines, reconcile.Line{Key: key, Value: value})
			}
		}
	}
	add("head", r.head)
	add("commit", r.state.Commit)
	add("conflict", r.conflicts...)
	report.Lines = append(report.Lines, r.facts...)
	add("plan", r.plan...)
	add("drift", limited(r.drift)...)
	if err != nil {
		report.Errors = limited(strings.Split(err.Error(), "\n"))
	}
	return report
}
