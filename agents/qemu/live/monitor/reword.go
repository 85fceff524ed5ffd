package monitor

import "etcpve/cfs/format/lazyregexp"

var (
	noMemory     = lazyregexp.New(`cannot set up guest memory '[^']*': Cannot allocate memory`)
	deviceOption = lazyregexp.New(`qemu-system-\w+: -device ([\w-]+),\S*: `)
)

// Reword returns QEMU's refusal of a command, or its log, without the names of its objects and options.
func Reword(text string) string {
	text = noMemory.ReplaceAllString(text, "the node cannot provide that much memory; lower 'memory', or stop other guests")
	return deviceOption.ReplaceAllString(text, "QEMU cannot add the device $1: ")
}
