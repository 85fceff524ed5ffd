package methods

import (
	"fmt"

	"etcpve/agents/kit/method"
)

// nodeOffline is the error for a guest's node that the cluster has lost contact with. The API
// passes the request on to that node, and answers 595 if it cannot.
type nodeOffline string

func (n nodeOffline) Error() string {
	return fmt.Sprintf("node '%s' is offline: the state of its guests is unknown", string(n))
}

func (nodeOffline) Is(other error) bool { return other == method.ErrElsewhere }

// requireOnline refuses another node that is offline.
func (d Domain) requireOnline(node string) error {
	if peer, online := d.on(node).Reachability(); peer && !online {
		return nodeOffline(node)
	}
	return nil
}

// passOn has the API ask another node itself for the run state of its guests: its last report
// may be out of date. Tools show that report, or "unknown".
func (d Domain) passOn(c *method.Call) error {
	if peer, _ := d.on(c.Values["node"]).Reachability(); peer && !c.Shell() {
		return method.ErrElsewhere
	}
	return nil
}
