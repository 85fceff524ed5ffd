package mounts

import (
	"path/filepath"
	"slices"
)

// shareTypes are the file systems that several machines can mount at once.
var shareTypes = []string{
	"9p", "beegfs", "ceph", "cifs", "gfs2", "gpfs", "lustre", "nfs", "nfs4", "ocfs2", "smb3", "virtiofs",
	"fuse.ceph-fuse", "fuse.glusterfs", "fuse.juicefs", "fuse.mfs", "fuse.sshfs",
}

// IsOnShare reports whether a directory is on a network or cluster file system.
func IsOnShare(path string) bool {
	real := resolveExisting(filepath.Clean(path)) // first, because it triggers an automount
	m := Read().nearest(real)
	return m.Info != nil && slices.Contains(shareTypes, m.FSType)
}
