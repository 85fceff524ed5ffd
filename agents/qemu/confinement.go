package qemu

import (
	"cmp"
	"errors"
	"os"

	"etcpve/agents/kit/confine"
	"etcpve/agents/qemu/live/record"
	"etcpve/agents/qemu/machine/cmdline"
)

// confinement creates the files that QEMU may write and cannot create, and returns all that it
// may open; nil for a VM that is not confined.
func (a *Agent) confinement(vmid uint32, command *cmdline.Command, c cmdline.Config) (*confine.Files, error) {
	err := errors.Join(
		os.MkdirAll(cmdline.RunFile(a.RunDir, vmid, cmdline.PrivateExt), 0o700),
		confine.Create(cmdline.RunFile(a.RunDir, vmid, "pid"), 0o600),
		confine.Create(cmdline.RunFile(a.RunDir, vmid, "log"), 0o640),
	)
	if shared := cmdline.SharedMemory(vmid, c); shared != "" {
		err = errors.Join(err, confine.Create(shared, 0o640))
	}
	if err != nil || command.Unconfined != "" {
		return nil, err
	}
	return command.Files.With(confine.Files{Programs: []string{command.Binary}}), nil
}

// describeConfinement is what the status says of a VM that is started with a command.
func describeConfinement(command cmdline.Command) string {
	if command.Unconfined != "" {
		return unconfined(command.Unconfined)
	}
	if err := confine.Unavailable(); err != nil {
		return unconfined(err.Error())
	}
	return "landlock, seccomp"
}

// confinementOf is what the status says of a VM that runs.
func confinementOf(r record.Record) string {
	return cmp.Or(r.Confinement, unconfined("started by an earlier release; restart or migrate the VM"))
}

func unconfined(reason string) string { return "unconfined (" + reason + ")" }
