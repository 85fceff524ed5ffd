package format

import (
	"strings"

	"etcpve/cfs/format/definitions"
	"etcpve/cfs/format/section"
	"etcpve/cfs/format/text"
)

// requireUnreachable refuses a job of replication to another cluster that does not choose between
// availability and safety. A file that has such a job may keep it, and its guest starts.
func requireUnreachable(content string, isComplete bool) (refused []text.Error) {
	jobs := section.ParseDocument(content, "").Sections
	if isOpen := !isComplete && !strings.HasSuffix(content, "\n\n"); isOpen && len(jobs) > 0 {
		jobs = jobs[:len(jobs)-1]
	}
	for _, s := range jobs {
		if _, isStated := s.Get("unreachable"); s.Type == "guest" && !isStated {
			refused = append(refused, text.Error{File: definitions.RemoteReplicationFile, Line: s.Line, Column: 1, Key: "unreachable",
				Message: "job " + s.ID + " must say what its guest does while the other cluster cannot be asked about a failover: " +
					"'unreachable wait' keeps it stopped, and 'unreachable start' risks that it runs in both clusters",
				Unknown: text.Unknown{Name: "unreachable: missing", Warning: "job " + s.ID + " lacks this key, so its guest may start and run in both clusters"}})
		}
	}
	return refused
}
