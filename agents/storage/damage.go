package storage

import (
	"strings"

	"etcpve/agents/kit/reconcile"
)

// PathMissing begins the text for a storage that a node reaches by fewer paths than it knows.
const PathMissing = "a path is missing"

// DamageLine returns the warning that describes the damage of a storage.
func DamageLine(id, text string) reconcile.Line {
	return reconcile.Line{Key: "warning", Value: "storage '" + id + "': " + text}
}

// DamageOf returns the text that DamageLine was given for a storage, or "".
func DamageOf(status reconcile.Document, id string) string {
	start := DamageLine(id, "")
	for _, warning := range status.Values(start.Key) {
		if text, found := strings.CutPrefix(warning, start.Value); found {
			return text
		}
	}
	return ""
}
