package methods

import (
	guests "etcpve/agents/guest/methods"
	"etcpve/cfs/format/schema"
)

// extras are what QEMU adds to methods that all guests have.
func extras() map[string]guests.Extra {
	return map[string]guests.Extra{
		"list":     {Keys: schema.Keys{"full": schema.Bool().Help("Also query each running VM for its QEMU run state, such as paused or prelaunch.")}},
		"start":    starting(),
		"stop":     stopping(),
		"shutdown": {Root: "keepActive"},
		"resume":   {Root: "nocheck"},
		"migrate":  {Root: "force migration_type migration_network"},
	}
}
