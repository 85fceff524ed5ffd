package methods

import (
	"cmp"
	"context"

	"etcpve/agents/guest/guestkit"
	"etcpve/agents/kit/method"
)

// power are the methods that start and stop guests.
func (d Domain) power() []method.Method {
	const status = one + "/status"
	needs := method.On("/vms/{vmid}", "VM.PowerMgmt")
	return []method.Method{
		{At: "POST" + status + "/start", Tool: "{tool} start <vmid>", Text: "Start a guest and wait until it is running. A guest that was suspended to disk resumes from its saved state.",
			Needs: needs, Do: d.Task("start", start), Keys: d.taskKeys("start")},
		{At: "POST" + status + "/stop", Tool: "{tool} stop <vmid>", Text: "Stop a guest immediately, without a clean shutdown. This is like pulling the power plug.",
			Needs: needs, Do: d.Task("stop", stop), Keys: d.taskKeys("stop")},
		{At: "POST" + status + "/shutdown", Tool: "{tool} shutdown <vmid>",
			Text:  "Shut down a guest cleanly and wait until it has stopped. If the timeout expires, the task fails and the guest keeps running, unless forceStop is set.",
			Needs: needs, Do: d.Task("shutdown", shutdown), Keys: d.taskKeys("shutdown")},
		{At: "POST" + status + "/reboot", Tool: "{tool} reboot <vmid>", Text: "Reboot a guest: shut it down, apply its pending changes, and start it again.",
			Needs: needs, Do: d.Task("reboot", Unlocked, Unpaused, Running), Keys: d.taskKeys("reboot")},
	}
}

func start(_ context.Context, a *Asked) error { return a.LeaveToHA(StartByHA, nil) }

// mayStop refuses a locked guest, except for a container that "pct mount" has locked.
func mayStop(ctx context.Context, a *Asked) error {
	if a.Guest.Main.Get("lock") == guestkit.LockMounted {
		return nil
	}
	return Unlocked(ctx, a)
}

func stop(ctx context.Context, a *Asked) error {
	if a.BypassHA {
		return nil
	}
	if err := mayStop(ctx, a); err != nil {
		return err
	}
	if err := a.LeaveToHA(StopByHA, nil); err != nil {
		return err
	}
	if a.Task == StopByHA && a.Bool("overrule-shutdown") {
		return method.BadParameter(map[string]string{"overrule-shutdown": "Not applicable for HA resources."})
	}
	return nil
}

// shutdownByHA is how many seconds a guest of HA's has to switch off, unless told.
const shutdownByHA = "60"

// shutdown refuses a paused guest, unless it may be stopped by force: it is resumed then, and asked.
func shutdown(ctx context.Context, a *Asked) error {
	if err := mayStop(ctx, a); err != nil {
		return err
	}
	if err := Unpaused(ctx, a); err != nil && !a.Bool("forceStop") {
		return err
	}
	return a.LeaveToHA(StopByHA, map[string]string{"timeout": cmp.Or(a.Values["timeout"], shutdownByHA)})
}
