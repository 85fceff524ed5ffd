package tools

import (
	"errors"
	"os"

	"golang.org/x/sys/unix"

	"etcpve/cfs/cli"
)

// AskNewPassword reads the password that an option was given without. A terminal does not show it,
// and is asked twice.
func AskNewPassword(c *cli.Call, option string) (string, error) {
	password, err := c.Secret(option, "Enter new password")
	f, ok := c.In.(*os.File)
	if err != nil || !ok {
		return password, err
	}
	if _, err := unix.IoctlGetTermios(int(f.Fd()), unix.TCGETS); err != nil {
		return password, nil
	}
	again, err := c.Secret(option, "Retype new password")
	if err == nil && again != password {
		err = errors.New("passwords do not match")
	}
	return password, err
}
