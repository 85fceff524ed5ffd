package host

import "etcpve/agents/kit/confine"

// confinement returns all that a confined command may open.
func (c Command) confinement() *confine.Files {
	return c.Confine.With(confine.Files{Programs: c.Argv[:1]})
}

// confined returns a function that calls start so that the child it creates has the confinement
// of c. A command with a service of its own is confined there.
func (c Command) confined(start func() error) func() error {
	if c.Confine == nil || c.apart() {
		return start
	}
	return func() error { return c.confinement().OnThread(start) }
}
