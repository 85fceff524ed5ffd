package pvecm

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"etcpve/cfs/cli"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/pvecm/differences"
)

const exitDifferences = 2

func checkCommand() cli.Command {
	return cli.Command{Words: "check", Summary: "Say for each guest of a Proxmox VE cluster whether it would start here, and list what else would not work the same. It changes nothing, and needs no running service.", Run: check,
		Args: []cli.Param{must("source", schema.Text(), "A config.db, a dump of it, or a copy of the directory /etc/pve.")},
		Options: schema.Keys{
			"node": about(schema.Text(), "The node to which the files below --root belong. The default is this machine's host name."),
			"root": about(schema.Text().Else("/"), "The directory with a node's other files, such as etc/default/pveproxy."),
			"qemu": about(schema.Matching(`\d+\.\d+`), "The version of QEMU that will run the VMs, if it is not the one on this machine. CPU models and devices are checked only against the installed one."),
		}}
}

func check(ctx context.Context, c *cli.Call) error {
	tree, err := openTree(c.Value("source"))
	if err != nil {
		return err
	}
	hostname, e1 := os.Hostname()
	hostname, _, _ = strings.Cut(hostname, ".")
	host := differences.Host{Node: or(c, "node", hostname), Root: or(c, "root", "/")}
	_, e2 := os.Stat(filepath.Join(host.Root, "etc"))
	files, e3 := differences.ReadFiles(tree)
	if err := errors.Join(e1, e2, e3); err != nil {
		return err
	}
	all, err := differences.List(files, host)
	if err != nil {
		return fmt.Errorf("%s: %w", c.Value("source"), err)
	}
	verdicts, err := judgeStarts(ctx, files, c.Value("qemu"), c.Err)
	if err != nil {
		return err
	}
	unsafe, err := unsafeDefaults(tree)
	if err != nil {
		return fmt.Errorf("%s: %w", c.Value("source"), err)
	}
	others := append(differences.Distribute(all, verdicts), unsafe...)
	isSame := len(others) == 0
	for _, verdict := range verdicts {
		isSame = isSame && verdict.IsUnchanged()
		fmt.Fprintln(c.Out, verdict)
	}
	for _, difference := range others {
		fmt.Fprintln(c.Out, difference.Error())
	}
	if !isSame {
		return &cli.Coded{Code: exitDifferences, Err: errors.New("see etcpve-switch(7) for the differences that concern every cluster")}
	}
	_, err = fmt.Fprintln(c.Out, "no differences were found in these files; see etcpve-switch(7) for those that concern every cluster")
	return err
}

// openTree reads a configuration tree from a directory or from a database, which it leaves unchanged.
func openTree(source string) (fs.FS, error) {
	if info, err := os.Stat(source); err != nil {
		return nil, err
	} else if !info.IsDir() {
		t, err := readBackup(source)
		if err != nil {
			return nil, err
		}
		return t.FS(), nil
	}
	if _, err := os.Stat(filepath.Join(source, "nodes")); err != nil {
		return nil, fmt.Errorf("%s is not a copy of /etc/pve: %w", source, err)
	}
	return os.DirFS(source), nil
}
