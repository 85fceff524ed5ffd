// Package ifreload implements "ifreload -a" for nodes without ifupdown2, and hands over to ifupdown2's
// own command where that is installed.
//
// It is installed in bin and not in sbin, and has no manual page or completion, so that it shares no file with that package.
package ifreload

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
)

// Name is that of the tool.
const Name = "ifreload"

const usage = `usage: ifreload -a [-s]

Apply /etc/network/interfaces, and roll the change back if it cuts the node off.
This command is a part of etcpve; see etcpve-interfaces(5).

  -a, --all           apply the whole file; changes of single interfaces are not supported
  -s, --syntax-check  only check the file
  -v, -d, -f          accepted, and without effect
`

// A Network is that of a node.
type Network interface {
	CheckLocal(logf func(format string, a ...any)) error
	Reload(ctx context.Context, logf func(format string, a ...any)) error
}

// Original returns the path of ifupdown2's command on the machine below root, or "".
func Original(root string) string {
	if _, err := os.Stat(filepath.Join(root, "usr/share/ifupdown2")); err != nil {
		return ""
	}
	for _, dir := range []string{"usr/sbin", "sbin"} {
		path := filepath.Join(root, dir, Name)
		if _, err := os.Stat(path); err == nil {
			return path
		}
	}
	return ""
}

// letters are the short forms of the options.
var letters = map[string]string{"--all": "a", "--syntax-check": "s", "--verbose": "v", "--debug": "d", "--force": "f", "--help": "h"}

// parse returns the letters of all options.
func parse(args []string) (options string, _ error) {
	for _, arg := range args {
		short, isOption := strings.CutPrefix(arg, "-")
		if letter, isLong := letters[arg]; isLong {
			short = letter
		}
		if !isOption || short == "" || strings.Trim(short, "asvdfh") != "" {
			return "", fmt.Errorf("'%s' is not supported without ifupdown2", arg)
		}
		options += short
	}
	return options, nil
}

// Run runs the tool, and returns its exit code.
func Run(ctx context.Context, n Network, args []string, out, errOut io.Writer) int {
	logf := func(format string, a ...any) { fmt.Fprintf(out, format+"\n", a...) }
	options, err := parse(args)
	switch {
	case err != nil:
		fmt.Fprintf(errOut, "%s: %v\n%s", Name, err, usage)
		return 2
	case strings.Contains(options, "h"):
		fmt.Fprint(out, usage)
		return 0
	case strings.Contains(options, "s"):
		err = n.CheckLocal(logf)
	case strings.Contains(options, "a"):
		err = n.Reload(ctx, logf)
	default:
		fmt.Fprint(errOut, usage)
		return 2
	}
	if err != nil {
		fmt.Fprintf(errOut, "%s: %v\n", Name, err)
		return 1
	}
	return 0
}
