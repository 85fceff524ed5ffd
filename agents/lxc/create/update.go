package create

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"etcpve/agents/guest/guestkit"
	"etcpve/agents/guest/job"
	"etcpve/agents/guest/power"
	"etcpve/agents/guest/readiness"
	"etcpve/agents/kit/notification"
	"etcpve/agents/lxc/node"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/tasks"
	"etcpve/cfs/layout"
)

// What an update notes in its file, in this order, so that its repair can go on from any step.
const (
	newRootKey = "new-root" // the volume that is to become the root
	oldRootKey = "old-root" // the volume that it replaces; only noted if the container is to run afterwards
	startedKey = "started"  // the container is being started with the new root
	failureKey = "failure"  // why the new root is given up
	doneKey    = "done"     // nothing is left to do
)

// shutdownTimeout is how long a container may take to shut down, unless its setting startup says otherwise.
const shutdownTimeout = time.Minute

// CheckUpdatable refuses a container whose root no image can replace.
func CheckUpdatable(c *guest.Config, reverts bool) error {
	switch {
	case c.Main.SourceKey(layout.LXC) != "":
		return fmt.Errorf("CT %d is still being created", c.VMID)
	case !c.Main.Has(guest.ImageRootKey):
		return fmt.Errorf("CT %d was not created from a line image, so it has no image to update; update its packages inside it", c.VMID)
	case c.Main.Bool(layout.LXC, "template"):
		return fmt.Errorf("CT %d is a template, which cannot be updated", c.VMID)
	case !c.Main.Has(guest.Image) && !reverts:
		return fmt.Errorf("CT %d has no line image; add one to say what it is to run", c.VMID)
	}
	return nil
}

func (w work) update(ctx context.Context) error {
	if w.Bool("check") && w.Bool("revert") {
		return errors.New("check and revert exclude each other")
	}
	c, err := w.Load(ctx, w.VMID)
	if err != nil {
		return err
	}
	if err := CheckUpdatable(c, w.Bool("revert")); err != nil {
		return err
	}
	if w.Bool("revert") {
		return w.revert(ctx, c)
	}
	name := c.Main.Get(guest.Image)
	digest, err := w.askRegistry(ctx, name)
	if err != nil {
		return err
	}
	current, _ := c.Main.ImageRoot()
	switch {
	case w.Bool("check") && digest != current.Digest:
		w.Log.Printf("an update is available: %s is now %s", name, digest)
		return nil
	case w.Bool("check"):
		w.Log.Printf("%s is up to date: %s is %s", w.Name(), name, digest)
		return nil
	case w.Bool(tasks.SkipRejected) && current.Rejects(name, digest):
		w.Log.Printf("skipping %s (%s), from which %s has gone back", name, digest, w.Name())
		return nil
	}
	failure := w.install(ctx, name, digest)
	if failure != nil {
		failure = errors.Join(failure, w.repairImage(context.WithoutCancel(ctx)))
	}
	return errors.Join(failure, w.finishUpdate(ctx))
}

// install unpacks an image while the container runs, shuts the container down, and swaps its root.
func (w work) install(ctx context.Context, name, digest string) error {
	// A new root is noted before the file lists it, so that a repair never leaves it for the next start.
	note := func(_ context.Context, next guest.SpareVolume) error { return w.Keep(newRootKey, next.Volume) }
	next, isNeeded, err := w.prepareRoot(ctx, name, digest, note)
	if err != nil {
		return err
	}
	if !isNeeded {
		w.Log.Printf("%s is up to date: %s is %s", w.Name(), name, digest)
		return nil
	}
	if err := note(ctx, next); err != nil { // it may have been there before
		return err
	}
	if err := w.checkNeededGuests(ctx); err != nil {
		return err
	}
	if err := w.shutDownForSwap(ctx); err != nil {
		return err
	}
	if err := w.snapshotBefore(ctx, next); err != nil {
		return err
	}
	return w.swapRoot(ctx, next.Volume)
}

// checkNeededGuests refuses to restart a container while a guest that it needs is away: neither image might start then.
func (w work) checkNeededGuests(ctx context.Context) error {
	c, err := w.Load(ctx, w.VMID)
	if err != nil {
		return err
	}
	isRunning, err := w.Running(ctx, w.VMID)
	if err != nil {
		return err
	}
	if missing := power.CheckNeededGuests(w.Tree, c.Main); isRunning && missing != nil {
		return fmt.Errorf("after: %w; start that guest first, or shut %s down to update it untried", missing, w.Name())
	}
	return nil
}

// revert goes back to the previous root.
func (w work) revert(ctx context.Context, c *guest.Config) error {
	c, err := w.lockForImage(ctx, c.Main.Get(guest.Image))
	if err != nil {
		return err
	}
	previous, found := c.Main.PreviousRoot()
	if !found {
		return fmt.Errorf("%s has no earlier root to go back to", w.Name())
	}
	if _, hasNext := c.Main.NextRoot(); hasNext || c.Main.LacksNextRoot() {
		return fmt.Errorf("the line image of %s has changed, and its next start would take that image; put the line back first", w.Name())
	}
	if _, err := w.Catalog.LookUp(ctx, previous.Volume); err != nil {
		return fmt.Errorf("%s: %w", previous.Key, err)
	}
	if err = w.shutDownForSwap(ctx); err == nil {
		err = w.swapRoot(ctx, previous.Volume)
	}
	return errors.Join(err, w.finishUpdate(ctx))
}

// shutDownForSwap shuts a container down that runs or is to run, after it has noted the root that this has.
func (w work) shutDownForSwap(ctx context.Context) error {
	isRunning, err := w.Running(ctx, w.VMID)
	if err != nil {
		return err
	}
	if !isRunning && !power.IsOn(w.Tree, w.VMID) {
		return nil
	}
	if power.IsPaused(w.Tree, w.VMID) {
		return fmt.Errorf("%s is suspended; resume it first", w.Name())
	}
	c, err := w.Unlocked(ctx)
	if err != nil {
		return err
	}
	if err := readiness.CheckReboot(ctx, w.Job); err != nil {
		return err
	}
	if err := w.Keep(oldRootKey, c.Main.RootVolume()); err != nil {
		return err
	}
	return w.shutDown(ctx, c)
}

func (w work) shutDown(ctx context.Context, c *guest.Config) error {
	w.Log.Printf("shutting %s down", w.Name())
	return w.node().ShutDownToRestart(ctx, w.Job, power.DownTimeOr(c.Main.Get("startup"), shutdownTimeout))
}

// swapRoot makes a spare root the container's root in one commit. It may be repeated, and a start may have done it.
func (w work) swapRoot(ctx context.Context, volume string) error {
	var root guest.ImageRoot
	err := w.Edit(ctx, w.VMID, func(c *guest.Config) (err error) {
		if c.Main.RootVolume() != volume {
			to, found := c.Main.SpareVolume(volume)
			if !found {
				return job.ErrModified
			}
			err = cmp.Or(guestkit.CheckLock(c), c.Main.SwapRoot(to, time.Now()))
		}
		root, _ = c.Main.ImageRoot()
		return err
	})
	if err == nil {
		w.Log.Printf("the root is now '%s', with %s (%s)", volume, root.Image, root.Digest)
	}
	return err
}

// finishUpdate brings an update to its end from whatever step it has reached: the container runs again if it
// did, and it keeps the new root only if that becomes ready.
func (w work) finishUpdate(ctx context.Context) error {
	if w.Bool(doneKey) || w.Text(newRootKey)+w.Text(oldRootKey) == "" {
		return nil
	}
	lasting := context.WithoutCancel(ctx)
	c, err := w.Load(lasting, w.VMID)
	if err != nil {
		return job.Gone(err)
	}
	switch {
	case w.Text(failureKey) != "":
	case c.Main.RootVolume() != w.Text(newRootKey):
		return errors.Join(w.dropNewRoot(lasting), w.runAgain(lasting))
	case w.Text(oldRootKey) == "":
		return nil
	default:
		if err := w.tryNewRoot(ctx); err != nil || w.Text(failureKey) == "" {
			return err
		}
	}
	return w.returnToOldRoot(lasting)
}

// dropNewRoot deletes a root that the update has not swapped in, because the next start would take it untried.
func (w work) dropNewRoot(ctx context.Context) error {
	if w.Text(newRootKey) == "" {
		return nil
	}
	return errors.Join(w.Edit(ctx, w.VMID, w.giveUpNextRoots), w.FreeReplaced(ctx))
}

// runAgain starts a container that the task has shut down.
func (w work) runAgain(ctx context.Context) error {
	if w.Text(oldRootKey) == "" {
		return nil
	}
	return w.StartAgain(ctx, func() error { return w.start(ctx) })
}

func (w work) start(ctx context.Context) error {
	w.Log.Printf("starting %s", w.Name())
	return w.Guest.Start(ctx, w.VMID)
}

// tryNewRoot starts the container and waits until it is ready. It notes why it is not.
func (w work) tryNewRoot(ctx context.Context) error {
	failure := node.ErrExited // while nobody was watching, if it has been started and is off
	if !w.Bool(startedKey) || !w.IsStopRequested() {
		if err := w.Keep(startedKey, "1"); err != nil {
			return err
		}
		failure = node.ErrStopRequested
		_ = w.RunAgain(ctx, func() error { // the result is in failure
			if failure = w.start(context.WithoutCancel(ctx)); failure == nil {
				failure = w.awaitReady(ctx)
			}
			return nil
		})
	}
	switch {
	case failure == nil:
		w.Log.Printf("%s is ready", w.Name())
	case ctx.Err() != nil, errors.Is(failure, node.ErrStopRequested), errors.Is(failure, power.ErrWithdrawn):
		w.Log.Warnf("%s keeps the new image, although it was not seen to be ready; 'pct update %d --revert' goes back", w.Name(), w.VMID)
	default:
		return w.Keep(failureKey, oneLine(failure))
	}
	return cmp.Or(w.Keep(doneKey, "1"), ctx.Err())
}

// returnToOldRoot swaps the roots back, restarts the container and tells the operators. It may be repeated.
// The swap comes first, so that whoever starts the container meanwhile starts the old root.
func (w work) returnToOldRoot(ctx context.Context) error {
	w.Log.Printf("going back to the old root, because %s", w.Text(failureKey))
	err := w.swapRoot(ctx, w.Text(oldRootKey))
	if err == nil {
		err = w.restartOnOldRoot(ctx)
	}
	if err == nil { // the new version may have converted the data
		if err = w.awaitReady(ctx); errors.Is(err, node.ErrStopRequested) {
			err = nil
		}
	}
	outcome := "it runs its previous image again"
	if err != nil {
		outcome = fmt.Sprintf("the return to its previous image has failed too: %s", err)
	}
	w.notifyFailure(ctx, outcome)
	return errors.Join(failedUpdate{fmt.Errorf("the update of %s has failed, because %s; %s", w.Name(), w.Text(failureKey), outcome)}, w.Keep(doneKey, "1"))
}

// A failedUpdate is the error of an update whose new root was given up.
type failedUpdate struct{ error }

func (w work) restartOnOldRoot(ctx context.Context) error {
	if err := w.node().AwaitEndHandled(ctx, w.VMID); err != nil {
		return err
	}
	devices, err := w.Guest.Devices(ctx, w.VMID)
	if err != nil {
		return err
	}
	if devices["rootfs"] != w.Text(newRootKey) {
		return w.start(ctx)
	}
	c, err := w.Load(ctx, w.VMID)
	if err != nil {
		return err
	}
	return errors.Join(w.shutDown(ctx, c), w.runAgain(ctx))
}

func (w work) notifyFailure(ctx context.Context, outcome string) {
	if w.notify == nil {
		return
	}
	text := fmt.Sprintf("The update of %s on node '%s' has failed, because %s; %s.\n\nThe data in its mount points was not rolled back. 'pct log %d' shows the program's output.\n",
		w.Name(), w.Node, w.Text(failureKey), outcome, w.VMID)
	if name := w.Text("snapname"); name != "" {
		text += fmt.Sprintf("'pct rollback %d %s' returns the data to its state before the update.\n", w.VMID, name)
	}
	event := notification.Event{Severity: "error", Time: time.Now(), Title: fmt.Sprintf("Update of %s failed", w.Name()), Text: text,
		Fields: map[string]string{"type": "update", "hostname": w.Node}}
	if err := w.notify(ctx, event); err != nil {
		w.Log.Warnf("cannot send the notification: %s", err)
	}
}

// repairUpdate finishes an update after a crash. A new root that is given up is no failure of the repair.
func (w work) repairUpdate(ctx context.Context) error {
	if err := w.repairImage(ctx); err != nil {
		return err
	}
	err := w.finishUpdate(ctx)
	if _, hasFailed := errors.AsType[failedUpdate](err); hasFailed {
		w.Log.Warnf("%s", err)
		return nil
	}
	return err
}
