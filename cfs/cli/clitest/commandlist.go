package clitest

import (
	"maps"
	"slices"
	"strings"

	"etcpve/cfs/cli"
)

// formatOptions stands for cli.OutputKeys in a man page, as it does in those of Proxmox VE.
const (
	formatOptions = "FORMAT_OPTIONS"
	formatNote    = ".Pp\n.Ar " + formatOptions + " No are Fl -output-format Cm text | json | json-pretty | yaml ,\n" +
		".Fl -human-readable , -noborder , -noheader\nand\n.Fl -quiet .\n"
)

// commandList returns the commands of a tool for its man page. Options that repeat are named once, below the list.
func commandList(tool *cli.Tool) string {
	commands := slices.DeleteFunc(slices.Clone(tool.Commands), func(c cli.Command) bool { return c.Hidden })
	notes := removeFormatOptions(commands) + removeCommonOptions(commands)
	return (&cli.Tool{Name: tool.Name, Commands: commands}).Mdoc() + notes
}

// removeFormatOptions replaces the options for output by one word, and returns the note that explains it.
func removeFormatOptions(commands []cli.Command) (note string) {
	names := slices.Collect(maps.Keys(cli.OutputKeys()))
	for i, c := range commands {
		others := c.Options.Without(names...)
		if len(others)+len(names) == len(c.Options) {
			commands[i].Options = others
			commands[i].Args = append(slices.Clip(c.Args), cli.Param{Name: formatOptions, Optional: true})
			note = formatNote
		}
	}
	return note
}

// removeCommonOptions removes the options that three quarters of the commands take, and returns a note on each.
func removeCommonOptions(commands []cli.Command) (notes string) {
	const fewestCommands = 5
	uses := map[string]int{}
	for _, c := range commands {
		for name, rule := range c.Options {
			if rule.Optional {
				uses[name]++
			}
		}
	}
	for _, name := range slices.Sorted(maps.Keys(uses)) {
		if uses[name] < max(fewestCommands, (3*len(commands)+3)/4) {
			continue
		}
		var exceptions []string
		for i, c := range commands {
			if c.Options[name] == nil {
				exceptions = append(exceptions, c.Words)
			}
			commands[i].Options = c.Options.Without(name)
		}
		notes += ".Pp\nAll commands\n"
		if exceptions != nil {
			slices.Sort(exceptions)
			notes += "except\n.Cm " + strings.Join(exceptions, " , ") + "\n"
		}
		notes += "take\n.Fl -" + name + " .\n"
	}
	return notes
}
