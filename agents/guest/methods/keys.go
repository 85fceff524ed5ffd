package methods

import (
	"slices"

	"etcpve/agents/kit/method"
	config "etcpve/cfs/format/guest"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/layout"
)

// kept are the keys that the agents keep.
var kept = []string{"meta", "parent", "running-nets-host-mtu", "runningcpu", "runningmachine", "snaptime", "vmstate"}

// Settable are the settings that users give a guest.
func Settable(kind layout.Kind) schema.Keys { return config.Keys(kind).Without(kept...) }

// Drives are the keys of disks, and those of other series.
func Drives(kind layout.Kind, more ...string) (keys []string) {
	for key := range config.Keys(kind) {
		series, _, _ := config.Series(key)
		if config.IsVolume(kind, key) || slices.Contains(more, series) {
			keys = append(keys, key)
		}
	}
	slices.Sort(keys)
	return keys
}

// SkipLock is the rule of skiplock.
func SkipLock() *schema.Property { return schema.Truth().Says("Ignore the lock of the guest.") }

// Timeout is the rule of how long a guest is waited for.
func Timeout() *schema.Property {
	return schema.Integer().Min(0).Says("Give up after so many seconds.")
}

// Digest is the rule of what a file has to be like.
func Digest() *schema.Property {
	return schema.Text().Long(40).Says("Refuse if the file has another digest by now.")
}

// Bandwidth is the rule of how fast volumes are copied.
func Bandwidth() *schema.Property { return schema.Integer().Min(0).Says("Limit in KiB/s.") }

// ContainerBandwidth is Bandwidth for the methods of containers, which take a fraction.
func ContainerBandwidth() *schema.Property { return schema.Number().Min(0).Says("Limit in KiB/s.") }

// Pool is the rule of the pool of a new guest.
func Pool() *schema.Property {
	return schema.Named("pve-poolid").Says("Make it a member of this pool.")
}

// StorageID is the rule of a storage.
func StorageID(text string) *schema.Property { return schema.Named("pve-storage-id").Says(text) }

// Other is the rule of the VMID of a second guest.
func Other(text string) *schema.Property { return method.VMID().Says(text) }
