package trash

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"etcpve/cfs/format"
	"etcpve/cfs/format/sdn"
	"etcpve/cfs/format/section"
)

// forwardKey is the key of a subnet that forwards a port to a guest.
const forwardKey = "port-forward"

// forwardLines is the syntax of the saved or the applied SDN configuration, whose subnets have a
// line for each forwarded port. The Text of a membership is that line's value.
type forwardLines struct{ file string }

// editSubnets changes the subnets in either file as the text of sdn/subnets.cfg.
func (f forwardLines) editSubnets(content string, edit func(subnets string) string) string {
	if f.file == sdn.SubnetsFile {
		return edit(content)
	}
	after, _ := sdn.EditRunning(content, func(file, text string) string { // no node applies a file that cannot be read
		if file == sdn.SubnetsFile {
			return edit(text)
		}
		return text
	})
	return after
}

func (f forwardLines) find(content string, vmid uint32) (all []Membership) {
	f.editSubnets(content, func(subnets string) string {
		references := format.Scan(sdn.SubnetsFile, subnets).ReferencesTo(format.GuestObject(vmid))
		for _, s := range section.ParseDocument(subnets, "").Sections {
			for _, e := range s.Entries {
				if slices.ContainsFunc(references, func(r format.Reference) bool { return r.Line == e.Line }) {
					all = append(all, Membership{File: f.file, Key: forwardKey, Owner: s.ID, Value: fmt.Sprint(vmid), Text: e.Value})
				}
			}
		}
		return subnets
	})
	return all
}

func (f forwardLines) remove(content string, vmid uint32, m Membership) string {
	return f.editSubnets(content, func(subnets string) string {
		return sections{sdn.SubnetsFile}.remove(subnets, vmid, m)
	})
}

func (f forwardLines) add(content string, m Membership, old, now uint32) (_ string, err error) {
	options := strings.Split(m.Text, ",")
	if i := slices.Index(options, fmt.Sprint("guest=", old)); i >= 0 {
		options[i] = fmt.Sprint("guest=", now)
	}
	content = f.editSubnets(content, func(subnets string) string {
		var after string
		if after, err = withForward(subnets, m.Owner, strings.Join(options, ",")); err != nil {
			return subnets
		}
		return after
	})
	return content, err
}

func withForward(subnets, id, forward string) (string, error) {
	d := section.ParseDocument(subnets, "")
	subnet, exists := d.Section(id)
	if !exists {
		return "", errors.New("the subnet was deleted")
	}
	if slices.Contains(subnet.All(forwardKey), forward) {
		return subnets, nil
	}
	if err := d.Set(id, forwardKey, append(subnet.All(forwardKey), forward)...); err != nil {
		return "", err
	}
	problems := func(text string) int { return len(sdn.CheckFile(sdn.SubnetsFile, text, "", false)) }
	if problems(d.String()) > problems(subnets) {
		return "", errors.New("the port is forwarded elsewhere now, or the subnet has changed")
	}
	return d.String(), nil
}
