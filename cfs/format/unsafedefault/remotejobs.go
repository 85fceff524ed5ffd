package unsafedefault

import (
	"etcpve/cfs/format/definitions"
	"etcpve/cfs/format/inherited"
	"etcpve/cfs/format/section"
	"etcpve/cfs/format/view"
)

// remoteJobsThatStart needs no record, because a save cannot add such a job.
var remoteJobsThatStart = Default{
	Kind: inherited.RemoteJobStarts, Find: findRemoteJobsThatStart, Always: true,
	Summary: "Guests whose replication to another cluster does not state 'unreachable' start without that cluster's answer, and may run in both after a failover",
}

func findRemoteJobsThatStart(v *view.View) (places []Place, err error) {
	content, err := v.Text(definitions.RemoteReplicationFile)
	for _, s := range section.ParseDocument(content, "").Sections {
		if _, isStated := s.Get("unreachable"); s.Type == "guest" && !isStated {
			places = append(places, Place{Object: s.ID, File: definitions.RemoteReplicationFile,
				Remedy: "pvesr remote-job update " + s.ID + " --unreachable wait (or start to accept the risk)"})
		}
	}
	return places, err
}
