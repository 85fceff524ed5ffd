// Package guestkit provides the helpers that VMs and containers share beyond their file format: the
// list of all guests, locks, hook scripts, pending changes, pools and unused volumes. It uses
// neither volumes nor QEMU nor liblxc.
package guestkit
