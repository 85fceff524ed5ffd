package cli

import (
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"golang.org/x/sys/unix"
)

// Secret returns the value of an option named in Command.Prompt. If the option
// was given without one, it is asked for, and a terminal does not show it.
func (c *Call) Secret(name, question string) (string, error) {
	if value := c.Value(name); value != "" {
		return value, nil
	}
	if c.In == nil {
		return "", fmt.Errorf("%s: no input is available to prompt for it", name)
	}
	fmt.Fprint(c.Err, question+": ")
	if f, ok := c.In.(*os.File); ok {
		if restore, err := silence(int(f.Fd())); err == nil { // else it is no terminal
			defer restore()
		}
	}
	line, err := readLine(c.In)
	fmt.Fprintln(c.Err)
	if err != nil {
		return "", fmt.Errorf("%s: %w", name, err)
	}
	if line == "" {
		return "", fmt.Errorf("%s: nothing was entered", name)
	}
	return line, nil
}

// readLine reads up to the end of a line, and nothing of the next one: somebody
// else may ask for that.
func readLine(in io.Reader) (string, error) {
	var line []byte
	for one := make([]byte, 1); ; {
		n, err := in.Read(one)
		if n > 0 && one[0] != '\n' {
			line = append(line, one[0])
		}
		if n > 0 && one[0] == '\n' || errors.Is(err, io.EOF) {
			return strings.TrimRight(string(line), "\r"), nil
		}
		if err != nil {
			return "", err
		}
	}
}

// silence stops a terminal from showing what is typed.
func silence(fd int) (restore func(), err error) {
	old, err := unix.IoctlGetTermios(fd, unix.TCGETS)
	if err != nil {
		return nil, err
	}
	quiet := *old
	quiet.Lflag &^= unix.ECHO
	if err := unix.IoctlSetTermios(fd, unix.TCSETS, &quiet); err != nil {
		return nil, err
	}
	return func() { _ = unix.IoctlSetTermios(fd, unix.TCSETS, old) }, nil
}
