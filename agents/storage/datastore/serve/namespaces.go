package serve

import (
	"fmt"
	"net/http"
	"slices"
	"strings"

	"etcpve/agents/storage/datastore"
)

// spaces returns what knows namespaces.
func (p *openStore) spaces() (datastore.Namespacer, error) {
	n, ok := p.store.(datastore.Namespacer)
	if !ok {
		return nil, bad("datastore '%s' does not support namespaces", p.name)
	}
	return n, nil
}

// A namespace is what is said of one.
type namespace struct {
	Name string `json:"ns"`
}

// namespaces returns those in a parent, and the parent itself, down to a depth below it.
func (p *openStore) namespaces() (any, error) {
	spaces, err := p.spaces()
	if err != nil {
		return nil, err
	}
	depth := int64(maxDepth)
	if p.values.Has("max-depth") {
		if depth, err = number(p.values, "max-depth"); err != nil {
			return nil, err
		}
	}
	all, err := spaces.Namespaces(p.Context())
	seen, parent := []namespace{}, p.values.Get("parent")
	for _, name := range all {
		below, inside := strings.CutPrefix(name, parent)
		if inside && (below == "" || parent == "" || below[0] == '/') && levels(name)-levels(parent) <= depth {
			seen = append(seen, namespace{name})
		}
	}
	return seen, err
}

// maxDepth is how deep namespaces may be.
const maxDepth = 7

func levels(name string) int64 {
	if name == "" {
		return 0
	}
	return int64(strings.Count(name, "/")) + 1
}

func (p *openStore) makeNamespace() (any, error) {
	name := p.values.Get("name")
	if parent := p.values.Get("parent"); parent != "" {
		name = parent + "/" + name
	}
	spaces, err := p.changeable(name)
	if err == nil {
		err = spaces.MakeNamespace(p.Context(), name)
	}
	return name, err
}

func (p *openStore) removeNamespace() (any, error) {
	name := p.values.Get("ns")
	spaces, err := p.changeable(name)
	if err != nil {
		return nil, err
	}
	withGroups, err := boolean(p.values, "delete-groups")
	if err != nil {
		return nil, err
	}
	if err := p.checkNamespace(name); err != nil {
		return nil, err
	}
	all, err := spaces.Namespaces(p.Context())
	if err != nil {
		return nil, err
	}
	for _, below := range slices.Backward(all) {
		if withGroups && (below == name || strings.HasPrefix(below, name+"/")) {
			if err := p.forgetAllGroups(below); err != nil {
				return nil, err
			}
			if err := spaces.RemoveNamespace(p.Context(), below); err != nil {
				return nil, err
			}
		}
	}
	return nil, spaces.RemoveNamespace(p.Context(), name)
}

// changeable lets those change namespaces who may do so with all that is in them.
func (p *openStore) changeable(name string) (datastore.Namespacer, error) {
	if !p.may(p.name, all) {
		return nil, forbidden("permission check failed (/storage/%s, %s)", p.name, all)
	}
	if name == "" {
		return nil, bad("a namespace must be specified")
	}
	return p.spaces()
}

// checkNamespace refuses a namespace that does not exist, so that a typing error creates none.
func (p *openStore) checkNamespace(name string) error {
	if name == "" {
		return nil
	}
	spaces, err := p.spaces()
	if err != nil {
		return err
	}
	all, err := spaces.Namespaces(p.Context())
	if err == nil && !slices.Contains(all, name) {
		err = &refusal{http.StatusNotFound, fmt.Errorf("namespace not found: %q in datastore '%s'", name, p.name)}
	}
	return err
}
