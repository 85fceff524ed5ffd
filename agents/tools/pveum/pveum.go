// Package pveum implements the pveum tool for users and permissions, with the output of Proxmox
// VE's. Its commands are the methods of agents/access/methods.
package pveum

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"

	"etcpve/agents/access/accounts"
	"etcpve/agents/kit/method"
	"etcpve/agents/tools"
	"etcpve/cfs/cli"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/format/user"
	"etcpve/cfs/layout/pvefs"
)

// New returns the tool for a cluster file system and its methods.
func New(tree pvefs.Tree, methods []method.Method) *cli.Tool {
	user := method.Find(methods, "GET /access/users/{userid}")
	return tools.Face{Name: "pveum", Summary: "manage users and permissions", Methods: methods, Own: own(tree, methods),
		Ways: map[string]tools.Way{
			"acl modify": {Set: schema.Values{"delete": "0"}},
			"acl delete": {Of: "acl modify", Set: schema.Values{"delete": "1"}, Text: "Revoke roles on an ACL path from users, groups or API tokens."},
			"passwd": {Prompt: []string{"password"}, Before: func(ctx context.Context, c *cli.Call, v schema.Values) error {
				return newPassword(ctx, c, v, user)
			}},
			"realm add":        {PromptIfLast: "password", Before: askBindPassword},
			"realm modify":     {PromptIfLast: "password", Before: askBindPassword},
			"ticket":           {Prompt: []string{"password"}, Before: password, Print: printTicket},
			"user permissions": {Print: printPermissions},
		},
		Aliases: map[string]string{
			"useradd": "user add", "usermod": "user modify", "userdel": "user delete", "user token remove": "user token delete",
			"groupadd": "group add", "groupmod": "group modify", "groupdel": "group delete",
			"roleadd": "role add", "rolemod": "role modify", "roledel": "role delete",
			"aclmod": "acl modify", "acldel": "acl delete",
		}}.Tool()
}

// own are the commands that no method of the API is behind.
func own(tree pvefs.Tree, methods []method.Method) []cli.Command {
	id := cli.Param{Name: "userid", Rule: schema.Named("pve-userid").Long(64).Must().Help("User ID, in the form name@realm.")}
	anybody := cli.Param{Name: "userid", Rule: schema.Named("pve-userid").Long(64).Help("User ID, in the form name@realm."), Optional: true}
	token := cli.Param{Name: "tokenid", Rule: schema.Matching(`[A-Za-z][A-Za-z0-9\.\-_]+`).Must().Help("Name of the API token. It only has to be unique for this user.")}
	permissions := method.Find(methods, "GET /access/permissions")
	return []cli.Command{
		{Words: "user token permissions", Summary: "Show the effective permissions of an API token.", Args: []cli.Param{id, token},
			Options: permissions.Keys.Without("userid").With(cli.OutputKeys()),
			Run: func(ctx context.Context, c *cli.Call) error {
				values := schema.Values{"userid": c.Value("userid") + "!" + c.Value("tokenid")}
				if path := c.Value("path"); path != "" {
					values["path"] = path
				}
				answer, err := tools.Ask(ctx, permissions, values, c)
				if err != nil {
					return err
				}
				return printPermissions(c, answer)
			}},
		restoreSecretsCommand(tree),
		{Words: "user tfa list", Summary: "List the second factors of one user, or of all users.", Args: []cli.Param{anybody},
			Run: func(_ context.Context, c *cli.Call) error { return listFactors(tree, c) }},
		{Words: "user tfa delete", Summary: "Delete one or all of a user's second factors.", Args: []cli.Param{id},
			Options: schema.Keys{"id": schema.Text().Help("Delete only the second factor with this ID.")},
			Run: func(ctx context.Context, c *cli.Call) error {
				return accounts.Accounts{Tree: tree}.DeleteFactor(ctx, c.Value("userid"), c.Value("id"))
			}},
	}
}

func password(_ context.Context, c *cli.Call, v schema.Values) (err error) {
	v["password"], err = c.Secret("password", "Enter password")
	return err
}

// askBindPassword asks for a realm's password if the option was given without a value.
func askBindPassword(ctx context.Context, c *cli.Call, v schema.Values) error {
	if !c.NeedsPrompt {
		return nil
	}
	return password(ctx, c, v)
}

// newPassword asks twice for what nobody can read while it is typed, if there is such a
// user.
func newPassword(ctx context.Context, c *cli.Call, v schema.Values, user *method.Method) (err error) {
	if v["password"] != "" {
		return nil
	}
	if _, err := tools.Ask(ctx, user, schema.Values{"userid": v["userid"]}, c); err != nil {
		return err
	}
	if v["password"], err = c.Secret("password", "Enter new password"); err != nil {
		return err
	}
	again, err := c.Secret("password", "Retype new password")
	switch {
	case err != nil:
		return err
	case again != v["password"]:
		return errors.New("passwords do not match")
	case len(again) < 8 || len(again) > 64:
		return errors.New("password: must be 8 to 64 bytes long")
	}
	return nil
}

func printTicket(c *cli.Call, answer any) error {
	ticket, half := answer.(method.Record)["ticket"], answer.(method.Record)["NeedTFA"]
	if half != nil {
		return errors.New("the user also needs a second factor: add --otp TYPE:VALUE")
	}
	if ticket == nil { // it was about privileges
		return nil
	}
	_, err := fmt.Fprintln(c.Out, ticket)
	return err
}

// printPermissions shows the privileges on each path below each other.
func printPermissions(c *cli.Call, answer any) error {
	granted := answer.(method.Record)
	if format := c.Value("output-format"); format != "" && format != "text" {
		return c.Show(cli.Record(granted))
	}
	var all []cli.Record
	for _, path := range slices.Sorted(maps.Keys(granted)) {
		privileges := granted[path].(map[string]int)
		var lines []string
		for _, name := range slices.Sorted(maps.Keys(privileges)) {
			if privileges[name] == 1 {
				name += " (*)"
			}
			lines = append(lines, name)
		}
		all = append(all, cli.Record{"ACL path": path, "Permissions": strings.Join(lines, "\n")})
	}
	if err := c.Print([]string{"ACL path", "Permissions"}, all); err != nil {
		return err
	}
	_, err := fmt.Fprintln(c.Out, "Permissions marked with '(*)' have the 'propagate' flag set.")
	return err
}

func listFactors(tree pvefs.Tree, c *cli.Call) error {
	text, err := tree.ReadFile(user.FactorFile)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	all, err := user.ParseFactors(string(text))
	if err != nil {
		return err
	}
	only, gap := c.Value("userid"), ""
	for _, name := range all.Users() {
		indent := "    "
		switch factors := all.Of(name); {
		case only != "" && only != name || len(factors) == 0:
			continue
		case only == "":
			fmt.Fprintf(c.Out, "%s%s:\n", gap, name)
			gap = "\n"
		default:
			indent = ""
		}
		for i, f := range all.Of(name) {
			if i > 0 {
				fmt.Fprintln(c.Out)
			}
			fmt.Fprintf(c.Out, "%s%-9s %s\n%s    %s\n", indent, f.Type+":", f.ID, indent, f.Description)
		}
	}
	return nil
}
