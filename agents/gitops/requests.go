package gitops

import (
	"maps"

	"etcpve/agents/treesync"
	"etcpve/cfs/format/rules/merge"
	"etcpve/cfs/format/section"
)

const replicationFile = "replication.cfg"

// withoutRemovedJobs returns the files of the applied commit without the replication jobs whose
// remove_job has been carried out. That key is a request for one time, so a job that is gone is no drift.
func (r *round) withoutRemovedJobs(files treesync.Files) treesync.Files {
	current, err := r.readFile(replicationFile)
	if err != nil { // the comparison reports that
		return files
	}
	followed, inTree := section.ParseDocument(string(files[replicationFile]), ""), section.ParseDocument(string(current), "")
	followed.RemoveAll(func(job section.Section) bool {
		now, _ := inTree.Section(job.ID)
		_, isRequested := job.Get("remove_job")
		_, isWaiting := now.Get("remove_job")
		return isRequested && !isWaiting
	})
	if followed.String() == string(files[replicationFile]) {
		return files
	}
	files = maps.Clone(files)
	if files[replicationFile] = []byte(followed.String()); merge.IsSame(replicationFile, followed.String(), string(current)) {
		files[replicationFile] = current
	}
	if files[replicationFile] == nil {
		delete(files, replicationFile)
	}
	return files
}
