package power

import "etcpve/cfs/format/lazyregexp"

// A StartError is the failure of a start for the caller that has waited for it.
type StartError struct{ Cause error }

// startStep matches the beginning of an agent's report that names the start as its step, after the
// guest or after a key with its file and line.
var startStep = lazyregexp.New(`^((?:vm|ct) \d+: |\S+:\d+: \w+: )start: `)

// Error names the start once. The cause is text from the agent's status, where it needs the step.
func (e StartError) Error() string {
	return "start failed: " + startStep.ReplaceAllString(e.Cause.Error(), "$1")
}

func (e StartError) Unwrap() error { return e.Cause }
