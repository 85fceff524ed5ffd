# shellcheck shell=bash
# What the scripts of this directory share. They run in mount and PID namespaces of their own.

# within ROOT: run the script on standard input in that system. It has no nodes for this machine's disks
# or device mapper, and cannot make any.
within() {
	mount -t proc proc "$1/proc"
	{
		echo 'apt() { apt-get -q -y --no-install-recommends -o Dpkg::Use-Pty=0 -o Dpkg::Options::=--force-unsafe-io "$@" </dev/null; }'
		cat
	} | env -u TMPDIR LC_ALL=C.UTF-8 DEBIAN_FRONTEND=noninteractive PATH=/usr/sbin:/usr/bin \
		setpriv --bounding-set -mknod chroot "$1" sh -eu
	umount "$1/proc"
}

# overlay LOWER DIR: mount LOWER at DIR/root, so that changes go to DIR/changes.
overlay() {
	mkdir -p "$2"/{root,changes,work}
	mount -t overlay overlay -o "lowerdir=$1,upperdir=$2/changes,workdir=$2/work" "$2/root"
}
