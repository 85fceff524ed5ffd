package cephcluster

import "cmp"

// OSDMemory returns how many bytes the OSDs of a node use when they reach their memory target.
func (c *Config) OSDMemory(node string) (bytes int64) {
	if c.Cluster == nil {
		return 0
	}
	for _, o := range c.OSDs {
		if o.Node == node && (o.State == In || o.State == Out) {
			bytes += cmp.Or(c.Cluster.OSDMemory, DefaultOSDMemory)
		}
	}
	return bytes
}
