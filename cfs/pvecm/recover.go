package pvecm

import (
	"bufio"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"etcpve/cfs/cli"
	"etcpve/cfs/cluster"
	"etcpve/cfs/join"
)

// secretBytes is the size of a secret that keygen writes: what corosync takes.
const secretBytes = 256

func keygen(_ context.Context, c *cli.Call) error {
	secret := make([]byte, secretBytes)
	if _, err := rand.Read(secret); err != nil {
		return err
	}
	f, err := os.OpenFile(c.Value("filename"), os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o400)
	if err != nil {
		return err
	}
	_, err = f.Write(secret)
	return errors.Join(err, f.Sync(), f.Close())
}

func apiver(_ context.Context, c *cli.Call) error {
	_, err := fmt.Fprintln(c.Out, join.Version)
	return err
}

const aloneWarning = `This node has no quorum. It will continue with its own data, as the first node of
a new group. Nodes that are online now or later follow it, unless they have changes
that it lacks. Changes that only the other nodes have will no longer be visible.
Do this only if the other nodes are permanently down or cut off: if a majority of
them is still running, it continues as a second cluster (split brain).
`

const leaveWarning = `This node no longer takes part in the cluster that its files describe. It will
continue with its own data, as the only node of a cluster of that name.
`

// expected lowers the number of votes that are expected: with quorum, by the agreement of
// those who answer; without, for a node that has lost it, by forming a new group. It is
// raised again by each node that comes back.
func expected(_ context.Context, c *cli.Call) error {
	d, votes := of(c), count(c, "expected")
	d.recheck()
	r, err := d.report()
	switch {
	case err != nil:
		return err
	case r.Quorate:
		if r.Estranged != "" {
			return nil // it counts alone already
		}
		if err := d.ask("expect", votes, nil); err != nil {
			return fmt.Errorf("expected: %w", err)
		}
		return nil
	case r.Estranged == "" && r.Present == 0:
		return errors.New("expected: no node that answers has a vote: start one that has, or make this node standalone with 'pmxcfs -l' as pvecm(1) describes")
	case r.Estranged == "" && votes/2+1 > r.Present:
		return fmt.Errorf("expected: a majority of %d is %d votes, and the nodes that answer have %d", votes, votes/2+1, r.Present)
	}
	warning := aloneWarning
	if r.Estranged != "" {
		warning = leaveWarning
	}
	if !c.Bool("force") && !confirmed(c, warning) {
		return errors.New("expected: not confirmed: answer 'yes', or give --force")
	}
	if err := d.ask("survive", votes, nil); err != nil {
		return err
	}
	if r.Estranged != "" {
		return d.settleAlone(c.Out, r.Removed)
	}
	return d.await(c.Out, func(r cluster.Report) bool { return r.Quorate })
}

// recheck has the daemon find out whether its node was removed a moment ago.
func (d *daemon) recheck() {
	_ = d.ask("recheck", nil, nil) // a failure shows at the next request
}

// rejoin has a node that was left with another history take that of the majority.
func rejoin(_ context.Context, c *cli.Call) error {
	d, dir := of(c), ""
	if err := d.ask("rejoin", nil, &dir); err != nil {
		return fmt.Errorf("rejoin: %w", err)
	}
	fmt.Fprintf(c.Out, "files that only this node had will be saved in %s\n", dir)
	return d.await(c.Out, func(r cluster.Report) bool { return r.Quorate && !r.Split })
}

func confirmed(c *cli.Call, warning string) bool {
	fmt.Fprint(c.Out, warning, "Are you sure you want to continue (yes/no)? ")
	return agreed(bufio.NewReader(c.In))
}

// agreed reads an answer to a question of yes or no.
func agreed(in *bufio.Reader) bool {
	answer, _ := in.ReadString('\n')
	answer = strings.ToLower(strings.TrimSpace(answer))
	return answer == "yes" || answer == "y"
}

// await waits until the daemon, which may be starting again, reports what is
// hoped for.
func (d *daemon) await(out io.Writer, hoped func(cluster.Report) bool) error {
	fmt.Fprint(out, "waiting for quorum...")
	var err error
	for began := time.Now(); time.Since(began) < quorateWithin; time.Sleep(max(100*time.Millisecond, time.Since(began)/10)) {
		var r cluster.Report
		if err = d.ask("status", nil, &r); err == nil && hoped(r) {
			fmt.Fprintln(out, "OK")
			return nil
		}
	}
	fmt.Fprintln(out, "not yet")
	return errors.Join(errors.New("no quorum yet: see 'pvecm status'"), err)
}
