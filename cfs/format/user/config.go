package user

import (
	"cmp"
	"strings"
)

// A Config is what user.cfg means. Lines and names that mean nothing are left
// out; Warnings says so in the wording users know.
type Config struct {
	Users    map[string]*User
	Groups   map[string]*Group
	Roles    map[string]map[string]bool // those of the file: role → privileges
	Pools    map[string]*Pool
	VMs      map[int]string // guest → pool
	ACL      *Node          // of the path "/"
	Warnings []string
}

// A User may log in.
type User struct {
	Enable             bool
	Expire             int64 // Unix time, 0 for never
	First, Last, Email string
	Comment, Keys      string
	Groups             map[string]bool
	Tokens             map[string]*Token
}

// A Token is a user's key for programs.
type Token struct {
	Expire  int64
	Privsep bool // has only the privileges that the token itself was given
	Comment string
}

// A Group is a list of users. Some may not exist.
type Group struct {
	Users   map[string]bool
	Comment string
}

// A Pool is a set of guests, storages and networks.
type Pool struct {
	Comment  string
	VMs      map[int]bool
	Storages map[string]bool
	Networks map[string]bool // as written; see ParseNetwork
	Parent   string          // of a nested pool
	Pools    map[string]bool // nested directly in this one
}

// A Node is a path of the tree of access control lists.
type Node struct {
	Children map[string]*Node
	// who → role → whether it counts below the path too
	Users, Groups, Tokens map[string]map[string]bool
	// Unknown has those who are named by an entry with a role or a part of a later release, and whether
	// it propagates. It grants nothing, but overrides like any entry, because it may narrow their rights.
	Unknown map[string]bool
}

func newNode() *Node {
	return &Node{Children: map[string]*Node{}, Users: map[string]map[string]bool{}, Groups: map[string]map[string]bool{}, Tokens: map[string]map[string]bool{}}
}

// holders returns where the roles of somebody stand, and under which name: a
// group has an @ in front.
func (n *Node) holders(who string) (list map[string]map[string]bool, name string) {
	if group, ok := strings.CutPrefix(who, "@"); ok {
		return n.Groups, group
	}
	if _, _, ok := CutToken(who); ok {
		return n.Tokens, who
	}
	return n.Users, who
}

// Grant gives a role to a user, a token or, with an @ in front, a group.
func (n *Node) Grant(who, role string, propagate bool) {
	list, name := n.holders(who)
	if list[name] == nil {
		list[name] = map[string]bool{}
	}
	list[name][role] = propagate
}

// Revoke takes back what Grant gave.
func (n *Node) Revoke(who, role string) {
	list, name := n.holders(who)
	delete(list[name], role)
}

// A Grant is one role that somebody has on a path. Groups have an @ in front.
type Grant struct{ Path, Who, Role string }

// NoAccess is the role that only takes rights away.
const NoAccess = "NoAccess"

// Grants returns all that access control lists grant, and whether it counts
// below the path too.
func (c *Config) Grants() map[Grant]bool {
	all := map[Grant]bool{}
	c.ACL.collect("", all)
	return all
}

func (n *Node) collect(path string, into map[Grant]bool) {
	add := func(prefix string, list map[string]map[string]bool) {
		for who, roles := range list {
			for role, propagate := range roles {
				into[Grant{cmp.Or(path, "/"), prefix + who, role}] = propagate
			}
		}
	}
	add("@", n.Groups)
	add("", n.Users)
	add("", n.Tokens)
	for name, child := range n.Children {
		child.collect(path+"/"+name, into)
	}
}

// New returns a configuration that knows only root@pam.
func New() *Config {
	return &Config{
		Users:  map[string]*User{Root: newUser(true)},
		Groups: map[string]*Group{}, Roles: map[string]map[string]bool{}, Pools: map[string]*Pool{},
		VMs: map[int]string{}, ACL: newNode(),
	}
}

// Root always exists and is everybody's last resort.
const Root = "root@pam"

func newUser(enable bool) *User {
	return &User{Enable: enable, Groups: map[string]bool{}, Tokens: map[string]*Token{}}
}

func newPool() *Pool {
	return &Pool{VMs: map[int]bool{}, Storages: map[string]bool{}, Networks: map[string]bool{}, Pools: map[string]bool{}}
}

// HasRole reports whether a role exists, built in or in the file.
func (c *Config) HasRole(name string) bool {
	_, builtIn := builtin[name]
	return builtIn || c.Roles[name] != nil
}

// Node returns the node of a path, made if asked for.
func (c *Config) Node(path string, create bool) *Node {
	n := c.ACL
	for _, part := range strings.FieldsFunc(path, func(r rune) bool { return r == '/' }) {
		next := n.Children[part]
		if next == nil {
			if !create {
				return nil
			}
			next = newNode()
			n.Children[part] = next
		}
		n = next
	}
	return n
}

// Parse reads user.cfg as far as it can be understood.
func Parse(content string) *Config {
	r := NewReader(File)
	for _, l := range ParseDocument(content).lines {
		r.Line(l)
	}
	return r.c
}
