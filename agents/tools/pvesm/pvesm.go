// Package pvesm implements the pvesm tool for storages, with the output of Proxmox VE's. Commands
// that use streams or local files are here; the others are the methods of agents/storage/methods.
package pvesm

import (
	"context"
	"fmt"
	"os"
	"slices"

	"etcpve/agents/kit/method"
	"etcpve/agents/storage"
	"etcpve/agents/storage/filerestore"
	"etcpve/agents/storage/methods"
	"etcpve/agents/tools"
	"etcpve/cfs/cli"
	"etcpve/cfs/format/schema"
)

// A Node is where the tool works.
type Node struct {
	storage.Catalog
	Backups []method.Method // those about backups; may be nil
	SAN     []method.Method // those about LUNs and multipath; may be nil
	Trash   []method.Method // those about the trash; may be nil

	API filerestore.Lister // lists the files in backups of VMs; may be nil
}

// The version of the contract that plugins fulfil, and for how many versions
// back it takes older ones.
const (
	apiVersion = 1
	apiAge     = 0
)

// New returns the tool for a place.
func New(p Node) *cli.Tool {
	password, credentials := []string{"password"}, []string{"password", "secret-key"}
	face := tools.Face{Name: "pvesm", Summary: "manage storages and volumes", Node: p.Node, Methods: slices.Concat(methods.Table(p.Catalog, nil), p.Backups, p.SAN, p.Trash), Own: p.own(),
		Aliases: map[string]string{},
		Ways: map[string]tools.Way{
			"add":         {Prompt: credentials, Before: secrets("create")},
			"set":         {Prompt: credentials, Before: secrets("update")},
			"status":      {Print: printStatus},
			"list":        {Print: printVolumes},
			"alloc":       {Print: said("successfully created '%s'\n")},
			"free":        {Print: said("Removed volume '%s'\n")},
			"san status":  {Print: printPaths},
			"scan nvmeof": {Print: func(c *cli.Call, answer any) error { return printPairs(c, answer, [2]string{"subsysnqn", "portals"}) }},
			"scan pbs":    {Prompt: password, Before: askPassword},
		}}
	for kind, columns := range map[string][2]string{"nfs": {"path", "options"}, "cifs": {"share", "description"}, "iscsi": {"target", "portal"},
		"lvm": {"vg"}, "lvmthin": {"lv"}, "zfs": {"pool"}} {
		face.Aliases[kind+"scan"] = "scan " + kind
		way := tools.Way{Print: func(c *cli.Call, answer any) error { return printPairs(c, answer, columns) }}
		if kind == "cifs" {
			way.Prompt, way.Before = password, givenPassword
		}
		face.Ways["scan "+kind] = way
	}
	return face.Tool()
}

// own are the commands that no method of the API is behind.
func (p Node) own() []cli.Command {
	volume := cli.Param{Name: "volume", Rule: schema.Text().Must().Help("Volume ID, in the form STORAGE:NAME.")}
	located := cli.Param{Name: "volume", Rule: schema.Named("pve-volume-id").Must().Help("Volume ID, in the form STORAGE:NAME.")}
	id := cli.Param{Name: "storage", Rule: schema.Named("pve-storage-id").Must().Help("Name of the storage.")}
	snapshot := func() *schema.Property { return schema.Matching(`(?i)[a-z0-9_\-]{1,40}`).Long(40) }
	stream := []cli.Param{volume,
		{Name: "format", Rule: schema.Choice(storage.StreamFormats...).Must().Help("Format of the stream.")},
		{Name: "filename", Rule: schema.Text().Must().Help("The stream file, or - for standard input or output.")}}
	arriving := slices.Clone(stream)
	arriving[2].Rule = schema.Text().Must().Help("The stream file, or - for standard input. With tcp://ADDRESS, tcp://NETWORK or unix://PATH, the command prints where it listens and reads the stream from the first connection.")
	return slices.Concat(p.keys(id, volume), p.files(volume), []cli.Command{
		{Words: "apiinfo", Summary: "Show the version of the storage plugin API.", Run: apiinfo},
		{Words: "path", Summary: "Show the file system path or device of a volume.", Run: p.path, Args: []cli.Param{located}},
		{Words: "prune-backups", Summary: "Prune backups: delete those that the retention settings do not keep.", Run: p.prune, Args: []cli.Param{id}, Options: pruning()},
		{Words: "extractconfig", Summary: "Show the guest configuration that is stored in a backup.", Run: p.extract, Args: []cli.Param{volume}},
		{Words: "export", Summary: "Export a volume as a stream.", Run: p.export, Args: stream, Options: schema.Keys{
			"base":           snapshot().Help("Write an incremental stream with only the changes since this snapshot."),
			"snapshot":       snapshot().Help("The snapshot to export."),
			"snapshot-list":  schema.Named("string-list").Help("Accepted for compatibility; all snapshots up to the exported one are included."),
			"with-snapshots": schema.Bool().Else(0).Help("Include earlier snapshots in the stream. The format qcow2+size always includes them."),
		}},
		{Words: "import", Summary: "Import a volume from a stream.", Run: p.load, Args: arriving, Options: schema.Keys{
			"allow-rename":    schema.Bool().Else(0).Help("Choose another name if the volume already exists."),
			"base":            snapshot().Help("For an incremental stream: the existing snapshot of the volume that the stream is based on."),
			"delete-snapshot": schema.Matching(`(?i)[a-z0-9_\-]{1,80}`).Long(80).Help("A snapshot to delete after the import."),
			"snapshot":        snapshot().Help("The last snapshot in the stream."),
			"with-snapshots":  schema.Bool().Else(0).Help("Also import the snapshots in the stream. The format qcow2+size always includes them."),
		}},
	})
}

// extract shows the configuration in a backup.
func (p Node) extract(ctx context.Context, c *cli.Call) error {
	text, err := p.Config(ctx, c.Value("volume"))
	if err == nil {
		_, err = fmt.Fprintln(c.Out, text)
	}
	return err
}

// pruning are the options of prune-backups.
func pruning() schema.Keys {
	options := schema.Keys{
		"dry-run":  schema.Bool().Help("Only show what would be done; change nothing."),
		"type":     schema.Choice("qemu", "lxc").Help("Consider only backups of VMs (qemu) or of containers (lxc)."),
		"vmid":     method.VMID().Help("Consider only the backups of the guest with this VMID."),
		"former":   schema.Bool().Needs("vmid").Help("Consider the backups of former guests with this VMID, instead of those of the present one."),
		"keep-all": schema.Bool().Help("Keep all backups."),
	}
	for _, rule := range []string{"last", "hourly", "daily", "weekly", "monthly", "yearly"} {
		options["keep-"+rule] = schema.Integer().Min(0).Help("Number of backups to keep under this retention rule.")
	}
	return options
}

// secrets completes a definition by what is not written on a command line: a password that
// is asked for, and the text of files that options name.
func secrets(what string) func(context.Context, *cli.Call, schema.Values) error {
	return func(ctx context.Context, c *cli.Call, v schema.Values) error {
		for _, key := range []string{"encryption-key", "keyring", "master-pubkey"} {
			if c.Has(key) && v[key] == "" && key != "keyring" {
				return cli.Refused(key, "the file name is empty")
			}
			if path := v[key]; path != "" && !(key == "encryption-key" && path == "autogen") {
				text, err := os.ReadFile(path)
				if err == nil && len(text) == 0 { // an empty value would mean "no key"
					err = fmt.Errorf("%s: the file '%s' is empty", key, path)
				}
				if err == nil && key == "encryption-key" {
					text, err = unlocked(c, text)
				}
				if err != nil {
					return fmt.Errorf("%s storage failed: %w", what, err)
				}
				v[key] = string(text)
			}
		}
		if c.Has("secret-key") {
			key, err := c.Secret("secret-key", "Enter the secret key")
			if err != nil {
				return err
			}
			v["secret-key"] = key
		}
		return givenPassword(ctx, c, v)
	}
}

// givenPassword asks for a password if only the option was given.
func givenPassword(ctx context.Context, c *cli.Call, v schema.Values) error {
	if !c.Has("password") {
		return nil
	}
	return askPassword(ctx, c, v)
}

func askPassword(_ context.Context, c *cli.Call, v schema.Values) (err error) {
	v["password"], err = c.Secret("password", "Enter Password")
	return err
}

// said prints a sentence about the answer.
func said(format string) func(*cli.Call, any) error {
	return func(c *cli.Call, answer any) error {
		_, err := fmt.Fprintf(c.Out, format, answer)
		return err
	}
}

func apiinfo(_ context.Context, c *cli.Call) error {
	_, err := fmt.Fprintf(c.Out, "APIVER %d\nAPIAGE %d\n", apiVersion, apiAge)
	return err
}
