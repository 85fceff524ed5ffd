package maintenance

import "etcpve/cfs/layout/pvefs"

// ShutdownFile has the state of a shutdown of the whole cluster. It is empty when all nodes are back.
const ShutdownFile = "priv/cluster-shutdown"

// ShutdownRecord reads ShutdownFile.
var ShutdownRecord = pvefs.Record[ClusterShutdown]{Name: ShutdownFile, Format: 1, Remedy: "remove it"}

// A ClusterShutdown is the content of ShutdownFile. Times are Unix times.
type ClusterShutdown struct {
	Begun    int64                   `json:"begun"`
	Deadline int64                   `json:"deadline"`           // at which each node powers off, whatever the others do
	RearmsHA bool                    `json:"rearm-ha,omitempty"` // the shutdown has disarmed HA
	Nodes    map[string]ShutdownNode `json:"nodes"`              // those that were online, until each is back
}

// A ShutdownNode says how far one node has come.
type ShutdownNode struct {
	BootID  string `json:"boot-id,omitempty"` // of the boot that is to end; "" until the node has seen the request
	IsReady bool   `json:"ready,omitempty"`   // its guests are off
}

// IsBack reports whether the node has taken part in the shutdown, and has another boot ID by now.
func (n ShutdownNode) IsBack(bootID string) bool { return n.BootID != "" && n.BootID != bootID }

// Encode returns the text of ShutdownFile.
func (s ClusterShutdown) Encode() string {
	if len(s.Nodes) == 0 {
		return ""
	}
	return string(ShutdownRecord.Encode(s))
}
