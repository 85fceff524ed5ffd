package methods

import (
	"context"
	"errors"
	"strings"

	"etcpve/agents/kit/host"
	"etcpve/agents/kit/method"
	"etcpve/cfs/format/schema"
)

// witness are the methods that add and remove the quorum device.
func (d domain) witness() []method.Method {
	return []method.Method{
		{At: "POST /etcpve/witness", Text: "Add a witness (QDevice), a machine that runs 'pmxcfs --witness' and provides an extra vote.", For: method.Root, Do: method.Silent(d.addWitness),
			Keys: schema.Keys{
				"address":     schema.Named("ip").Must().Help("IP address of the witness."),
				"fingerprint": schema.Named("fingerprint").Must().Help("Fingerprint of the witness's certificate, which it logs when it starts."),
				"password":    schema.Text().Long(128).Must().Help("The root password of the witness."),
			}},
		{At: "DELETE /etcpve/witness", Text: "Remove the witness (QDevice) from the cluster.", For: method.Root, Do: method.Silent(d.removeWitness)},
	}
}

func (d domain) addWitness(ctx context.Context, c *method.Call) error {
	return d.runPvecm(ctx, c.Values["password"]+"\n", "qdevice", "setup", c.Values["address"], "--fingerprint="+c.Values["fingerprint"])
}

func (d domain) removeWitness(ctx context.Context, _ *method.Call) error {
	return d.runPvecm(ctx, "", "qdevice", "remove")
}

// runPvecm fails with the reason that pvecm gives, without its exit status.
func (d domain) runPvecm(ctx context.Context, input string, args ...string) error {
	_, err := d.Run.Run(ctx, host.Command{Argv: append([]string{"pvecm"}, args...), Stdin: []byte(input)})
	if exit, ok := errors.AsType[*host.ExitError](err); ok && strings.TrimSpace(exit.Stderr) != "" {
		return errors.New(strings.TrimSpace(exit.Stderr))
	}
	return err
}
