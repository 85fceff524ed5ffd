//go:build !amd64 || !cgo

package multisha

func methods() []method { return []method{standard} }
