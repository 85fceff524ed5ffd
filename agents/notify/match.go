package notify

import (
	"fmt"
	"slices"

	"etcpve/agents/kit/host"
	"etcpve/agents/kit/notification"
	"etcpve/cfs/format/matcher"
	"etcpve/cfs/format/section"
)

// matches reports whether a matcher selects an event.
func matches(m section.Parsed, e notification.Event) (bool, error) {
	if slices.Contains(m.Values["disable"], "1") {
		return false, nil
	}
	x, err := matcher.Of(m.Values)
	if err != nil {
		return false, fmt.Errorf("matcher '%s': %w", m.ID, err)
	}
	// The alert about the offline node tells the same, so fencing has to be asked for.
	if e.Fields["type"] == "fencing" && !x.Names("type", "fencing") {
		return false, nil
	}
	return x.Matches(matcher.Event{Severity: e.Severity, Time: e.Time.In(host.Location()), Fields: e.Fields}), nil
}
