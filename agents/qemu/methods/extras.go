package methods

import (
	guests "etcpve/agents/guest/methods"
	"etcpve/cfs/format/schema"
)

// extras are what QEMU adds to methods that all guests have.
func extras() map[string]guests.Extra {
	return map[string]guests.Extra{
		"list":     {Keys: schema.Keys{"full": schema.Truth().Says("Ask each QEMU what it does: paused, prelaunch and so on.")}},
		"start":    starting(),
		"stop":     stopping(),
		"shutdown": {Root: "keepActive"},
		"resume":   {Root: "nocheck"},
		"migrate":  {Root: "force migration_type migration_network"},
	}
}
