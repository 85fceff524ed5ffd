package view

import (
	"etcpve/agents/kit/guests/inventory"
	"etcpve/agents/kit/reading"
)

// A Cache keeps the files of listed guests until they change. Reading one takes three requests to
// pmxcfs, while the kernel tells by itself that it is unchanged. It is safe for concurrent use.
type Cache struct {
	configs reading.Files[string] // not parsed, because the result also depends on the guest's profile
	volumes reading.Files[map[string]inventory.Volume]
}

// NewCache returns an empty cache.
func NewCache() *Cache {
	c := &Cache{}
	c.configs.Parse = func(_ string, content []byte) string { return string(content) }
	c.volumes.Parse = func(_ string, content []byte) map[string]inventory.Volume { return inventory.Parse(content).Volumes }
	return c
}

// LoadRunning is Node.LoadRunning.
func (c *Cache) LoadRunning(n Node, vmid uint32) (Guest, error) {
	path := n.Path(vmid)
	text, err := c.configs.Read(n.Tree, path)
	if err != nil {
		return n.LoadRunning(vmid) // it knows where else to look, and what to report
	}
	config, err := n.files().Parse(vmid, text)
	return Guest{Config: config, Path: path, tree: n.Tree, cache: c}, err
}

// Sweep forgets the guests that the last lists did not have. It is called after each list.
func (c *Cache) Sweep() {
	c.configs.Sweep()
	c.volumes.Sweep()
}
