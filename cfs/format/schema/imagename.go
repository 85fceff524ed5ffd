package schema

// imageName is the format of a name such as debian/13, ubuntu/24.04 or archlinux/base. A dot stands
// only between digits, so that a relative path such as images/disk.qcow2 is none.
var imageName = match(`[a-z][a-z0-9-]*/(?:\d+(?:\.\d+)*|[a-z]+)(?:-[a-z0-9]+)*`, "'%s' is not a name of the form DISTRIBUTION/RELEASE, such as debian/13")

// IsImageName reports whether a value names a cloud image or a container template by its distribution and release.
func IsImageName(value string) bool { return imageName(value) == nil }

// imageSource is where a new guest's system comes from. Proxmox VE takes no names there.
func imageSource(value string) error {
	if IsImageName(value) {
		return nil
	}
	return volumeOrPath(value)
}
