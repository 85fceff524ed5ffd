package corosync

import (
	"strconv"

	"etcpve/cfs/format/schema"
)

// Linked adds what is said of a node's addresses to keys: link0 to link7.
func Linked(keys schema.Keys) schema.Keys {
	for i := range MaxLinks {
		keys["link"+strconv.Itoa(i)] = schema.Nested(schema.Keys{
			"address":  schema.Named("address").Must().Bare().Help("The node's IP address or host name on this cluster link."),
			"priority": schema.Integer().Min(0).Max(255).Else(0).Help("Priority of the link. The working link with the highest priority is used."),
		}).Help("The node's IP address on this cluster link, and optionally the link's priority.")
	}
	return keys
}
