//go:build !amd64 || !cgo

package multisha

var lanes, parallel = 1, serial
