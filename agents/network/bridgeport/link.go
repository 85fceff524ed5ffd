package bridgeport

import (
	"errors"
	"fmt"
	"syscall"

	"github.com/vishvananda/netlink"
)

// longestName is the kernel's limit for names of links.
const longestName = 15

// find looks a link up by its name; nil if there is none.
func find(name string) (netlink.Link, error) {
	// The kernel would take a name without sense for a question it does not know,
	// and netlink would list all links from then on.
	if name == "" || len(name) > longestName {
		return nil, nil
	}
	link, err := netlink.LinkByName(name)
	_, isGone := errors.AsType[netlink.LinkNotFoundError](err)
	switch {
	case isGone:
		return nil, nil
	case err != nil:
		return nil, fmt.Errorf("link %s: %w", name, err)
	}
	return link, nil
}

// must finds a link that has to be there.
func must(name string) (netlink.Link, error) {
	link, err := find(name)
	if err == nil && link == nil {
		err = fmt.Errorf("link %s does not exist", name)
	}
	return link, err
}

// named are the attributes of a link to be made.
func named(name string) netlink.LinkAttrs {
	a := netlink.NewLinkAttrs()
	a.Name = name
	return a
}

// ensure makes a link, unless there is one of its name, and returns it as it is.
func ensure(link netlink.Link) (netlink.Link, error) {
	name := link.Attrs().Name
	found, err := find(name)
	if found != nil || err != nil {
		return found, err
	}
	if err := netlink.LinkAdd(link); err != nil && !errors.Is(err, syscall.EEXIST) {
		return nil, fmt.Errorf("link %s: add as %s: %w", name, link.Type(), err)
	}
	return must(name)
}

// remove takes a link away, if it is there.
func remove(name string) error {
	link, err := find(name)
	if link == nil || err != nil {
		return err
	}
	if err := netlink.LinkDel(link); err != nil && !errors.Is(err, syscall.ENODEV) {
		return fmt.Errorf("link %s: delete: %w", name, err)
	}
	return nil
}

// set gives a link its MTU (0: leave it), makes it a port of a bridge (nil: leave it)
// and turns it on. The MTU comes first: a bridge takes the smallest of its ports.
func set(link netlink.Link, mtu int, bridge netlink.Link) (err error) {
	a := link.Attrs()
	if mtu != 0 && a.MTU != mtu {
		err = netlink.LinkSetMTU(link, mtu)
	}
	if err == nil && bridge != nil && a.MasterIndex != bridge.Attrs().Index {
		err = netlink.LinkSetMaster(link, bridge)
	}
	if err == nil {
		err = netlink.LinkSetUp(link)
	}
	if err != nil && bridge != nil {
		return fmt.Errorf("link %s: make it a port of %s: %w", a.Name, bridge.Attrs().Name, err)
	}
	if err != nil {
		return fmt.Errorf("link %s: bring it up with an MTU of %d: %w", a.Name, mtu, err)
	}
	return nil
}

// plugInto makes the link of a name a port of a bridge of the kernel.
func plugInto(bridge netlink.Link, name string, mtu int) error {
	link, err := must(name)
	if err != nil {
		return err
	}
	return set(link, mtu, bridge)
}
