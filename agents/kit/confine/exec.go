package confine

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"runtime"

	"golang.org/x/sys/unix"
)

// A program that systemd starts inherits nothing from the agent. Its service therefore runs the
// agent's executable with this variable, whose main function calls Exec.
const variable = "PVEAGENT_CONFINE_TO"

// Environment returns the variable, as NAME=VALUE, that asks Exec for these files.
func (f Files) Environment() string {
	text, _ := json.Marshal(f) // strings always encode
	return variable + "=" + string(text)
}

// Requested reports whether this process was started only to call Exec.
func Requested() bool { return os.Getenv(variable) != "" }

// Exec confines this process as its environment says and replaces it with argv. It returns only
// if that fails.
func Exec(argv []string) error {
	var f Files
	if err := json.Unmarshal([]byte(os.Getenv(variable)), &f); err != nil {
		return fmt.Errorf("%s: %w", variable, err)
	}
	if len(argv) == 0 {
		return fmt.Errorf("%s: internal error: no program was given to run in the sandbox", variable)
	}
	path, err := exec.LookPath(argv[0])
	if err == nil {
		err = os.Unsetenv(variable)
	}
	if err != nil {
		return err
	}
	runtime.LockOSThread()
	if err := f.restrictThread(); err != nil {
		return fmt.Errorf("confine: %w", err)
	}
	return os.NewSyscallError("exec", unix.Exec(path, argv, os.Environ()))
}
