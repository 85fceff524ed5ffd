package user

import (
	"fmt"
	"path"
	"strconv"
	"strings"
	"unicode"

	"etcpve/cfs/format/lazyregexp"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/format/text"
)

// A Reader takes user.cfg line by line, makes a Config of it, and says what a
// save should be refused for. What another node's newer release may know is
// only warned of.
type Reader struct {
	CheckToken TokenCheck // may be nil

	c    *Config
	file string
	seen map[string]int // line of each kind and name

	refused  []text.Error
	doubtful []doubt
	groupsOf map[string][]string // of members whose own line has not come yet
}

// A TokenCheck returns why a valid line of a token may not be saved.
type TokenCheck func(line Record, t Token) error

// CheckTokens returns what a check refuses in user.cfg, and no other problem.
func CheckTokens(content string, check TokenCheck) (refused []text.Error) {
	r := NewReader(File)
	r.CheckToken = func(line Record, t Token) error {
		if err := check(line, t); err != nil {
			refused = append(refused, r.errorAt(line, 0, err.Error()))
		}
		return nil
	}
	for _, l := range text.Lines(content) {
		r.Line(l)
	}
	return refused
}

// A doubt is a warning. If it awaits a kind and name, a later line that defines it ends the doubt.
type doubt struct {
	text.Error
	awaits string
}

// NewReader returns a reader for the file of that name.
func NewReader(file string) *Reader {
	return &Reader{c: New(), file: file, seen: map[string]int{}, groupsOf: map[string][]string{}}
}

// Config returns what the lines so far mean.
func (r *Reader) Config() *Config { return r.c }

// Problems returns what is wrong with the lines so far.
func (r *Reader) Problems() []text.Error { return r.refused }

// End returns everything that is wrong, and what is only doubtful.
func (r *Reader) End() (refused, warnings []text.Error) {
	for _, d := range r.doubtful {
		if r.seen[d.awaits] == 0 {
			warnings = append(warnings, d.Error)
		}
	}
	return r.refused, warnings
}

var (
	groupForm   = lazyregexp.New(`^[A-Za-z0-9._-]+$`)
	userForm    = lazyregexp.New(`^[^\s:/@]+(@[^\s:/@]+)*@[A-Za-z][A-Za-z0-9._-]+$`)
	tokenForm   = lazyregexp.New(`^([^\s:/]+@[A-Za-z][A-Za-z0-9._-]+)!([A-Za-z][A-Za-z0-9._-]+)$`)
	poolForm    = lazyregexp.New(`^[A-Za-z0-9._-]+(/[A-Za-z0-9._-]+){0,2}$`)
	storageForm = lazyregexp.New(`^[A-Za-z][A-Za-z0-9._-]*[A-Za-z0-9]$`)
	digits      = lazyregexp.New(`^\d{1,18}$`)
	pathForm    = lazyregexp.New(`^[A-Za-z0-9._/-]+$`)

	objectPaths = lazyregexp.New(`^/(access(/(groups|realm)(/[\w.-]+)?)?|nodes(/[\w.-]+(/certificates)?)?|pool(/[\w.-]+){0,3}|` +
		`sdn(/zones(/[\w.-]+(/[\w.-]+(/[1-9]\d{0,3})?)?)?|/(controllers|dns|fabrics|ipams|prefix-lists|route-maps)(/[\w-]+)?)?|` +
		`storage(/[\w.-]+)?|vms(/[1-9]\d{2,})?|mapping(/[\w.-]+){0,2})?$`)
)

// Line takes the next line.
func (r *Reader) Line(l text.Line) {
	rec, ok := record(l)
	if !ok {
		return
	}
	take := map[string]func(Record){
		"user": r.user, "token": r.token, "group": r.group, "pool": r.pool, "role": r.role, "acl": r.acl,
	}[rec.Kind]
	if take == nil {
		r.refuse(rec, -1, "expected a line of kind user, token, group, pool, role or acl", "ignore config line: %s", strings.TrimSpace(l.Text))
		return
	}
	if name := rec.Kind + ":" + rec.Field(0); rec.Kind != "acl" {
		if first := r.seen[name]; first > 0 {
			r.refused = append(r.refused, r.errorAt(rec, 0, fmt.Sprintf("%s '%s' is already defined on line %d", rec.Kind, rec.Field(0), first)))
		}
		r.seen[name] = rec.Line
	}
	take(rec)
}

func (r *Reader) errorAt(rec Record, field int, message string) text.Error {
	return text.Error{File: r.file, Line: rec.Line, Column: rec.column(field), Key: rec.Kind, Message: message}
}

// refuse notes something that is ignored: why a save may not add it, and the warning it is in a Config.
// A file may keep it, because a newer release may have written it.
func (r *Reader) refuse(rec Record, field int, reason, warning string, args ...any) {
	e, ignored := r.errorAt(rec, field, reason), fmt.Sprintf(warning, args...)
	e.Unknown = text.Unknown{Name: ignored, Warning: ignored}
	r.refused = append(r.refused, e)
	r.c.Warnings = append(r.c.Warnings, "user config - "+ignored)
}

// doubt notes what may be right elsewhere, or soon.
func (r *Reader) doubt(rec Record, field int, warning string, args ...any) {
	r.doubtUntil("", rec, field, warning, args...)
}

// doubtUntil is doubt for a name that counts wherever in the file it is defined.
func (r *Reader) doubtUntil(awaits string, rec Record, field int, warning string, args ...any) {
	message := fmt.Sprintf(warning, args...)
	r.doubtful = append(r.doubtful, doubt{r.errorAt(rec, field, message), awaits})
	r.c.Warnings = append(r.c.Warnings, "user config - "+message)
}

// warn notes a likely mistake in a line that is not ignored.
func (r *Reader) warn(rec Record, field int, warning string, args ...any) {
	r.doubtful = append(r.doubtful, doubt{Error: r.errorAt(rec, field, fmt.Sprintf(warning, args...))})
}

func truthy(s string) bool { return s != "" && s != "0" }

// isEnabled reads a user's enable field. Only a clear yes lets the user in.
func isEnabled(s string) bool {
	if n, err := strconv.Atoi(s); err == nil {
		return n != 0
	}
	truth, _ := schema.ParseBool(s)
	return truth
}

// boolean reads a field that should be 0 or 1, and warns of any other value.
func (r *Reader) boolean(rec Record, field int, name string, read func(string) bool) bool {
	value := rec.Field(field)
	truth := read(value)
	if value != "" && value != flag(truth) {
		r.warn(rec, field, "expected 0 or 1 for %s; '%s' counts as %s", name, value, flag(truth))
	}
	return truth
}

// free decodes free text. Blanks around it, and a lone "0", are nothing.
func free(s string) string {
	if s = strings.TrimSpace(text.Decode(s)); truthy(s) {
		return s
	}
	return ""
}

// IsUser reports whether name has the form of a user's, "name@realm".
func IsUser(name string) bool { return len(name) <= 64 && userForm.MatchString(name) }

// FitsInList reports whether a name is read back from a list of members or an ACL entry as that
// one name. IsUser allows more, since Proxmox VE and earlier releases have stored such users.
func FitsInList(name string) bool {
	return !strings.ContainsAny(name, ",;\x00") && !strings.ContainsFunc(name, unicode.IsSpace)
}

// CutToken cuts "name@realm!token" into the user and the name of the token.
func CutToken(id string) (user, token string, ok bool) {
	m := tokenForm.FindStringSubmatch(id)
	if m == nil {
		return "", "", false
	}
	return m[1], m[2], true
}

// expiry reads a time of expiry; nothing is never.
func expiry(s string) (int64, bool) {
	if s == "" {
		return 0, true
	}
	n, err := strconv.ParseInt(s, 10, 64)
	return n, err == nil && digits.MatchString(s)
}

func (r *Reader) user(rec Record) {
	name := rec.Field(0)
	expire, ok := expiry(rec.Field(2))
	switch {
	case !IsUser(name):
		r.refuse(rec, 0, "expected a user name 'name@realm'", "ignore user '%s' - invalid user name", name)
		return
	case !ok:
		r.refuse(rec, 2, "expected the expiry time as seconds since 1970", "ignore user '%s' - (illegal characters in expire '%s')", name, rec.Field(2))
		return
	}
	if !FitsInList(name) {
		r.warn(rec, 0, "user '%s' cannot be named in a group or an ACL entry, where ',', ';' and blanks separate names", name)
	}
	if name == Root && len(r.c.Users[Root].Tokens) > 0 {
		r.warn(rec, 0, "the tokens of '%s' above this line have no effect; move this line above them, or delete them", name)
	}
	u := newUser(r.boolean(rec, 1, "enable", isEnabled))
	for _, group := range r.groupsOf[name] {
		u.Groups[group] = true
	}
	u.Expire, u.First, u.Last = expire, free(rec.Field(3)), free(rec.Field(4))
	u.Email, u.Comment, u.Keys = rec.Field(5), free(rec.Field(6)), rec.Field(7)
	r.c.Users[name] = u
}

func (r *Reader) token(rec Record) {
	id := rec.Field(0)
	owner, name, ok := CutToken(id)
	if !ok {
		r.refuse(rec, 0, "expected a token 'name@realm!token'", "ignore invalid tokenid '%s'", id)
		return
	}
	expire, ok := expiry(rec.Field(1))
	if !ok {
		r.refuse(rec, 1, "expected the expiry time as seconds since 1970", "ignore token '%s' - (illegal characters in expire '%s')", id, rec.Field(1))
		return
	}
	t := Token{Expire: expire, Privsep: r.boolean(rec, 2, "privsep", truthy), Comment: free(rec.Field(3))}
	if r.CheckToken != nil {
		if err := r.CheckToken(rec, t); err != nil {
			r.refused = append(r.refused, r.errorAt(rec, 0, err.Error()))
		}
	}
	u := r.c.Users[owner]
	if u == nil {
		r.doubt(rec, 0, "ignore token '%s' - user does not exist", id)
		return
	}
	u.Tokens[name] = &t
}

func (r *Reader) group(rec Record) {
	name := rec.Field(0)
	if !groupForm.MatchString(name) {
		r.refuse(rec, 0, "expected a group name of letters, digits, '.', '_' or '-'", "ignore group '%s' - invalid characters in group name", name)
		return
	}
	g := r.c.Groups[name]
	if g == nil {
		g = &Group{Users: map[string]bool{}}
		r.c.Groups[name] = g
	}
	if comment := free(rec.Field(2)); comment != "" {
		g.Comment = comment
	}
	for _, member := range schema.SplitList(rec.Field(1)) {
		u := r.c.Users[member]
		if u == nil {
			r.doubtUntil("user:"+member, rec, 1, "ignore invalid group member '%s'", member)
			r.groupsOf[member] = append(r.groupsOf[member], name)
		} else {
			u.Groups[name] = true
		}
		if IsUser(member) {
			g.Users[member] = true
		}
	}
}

func (r *Reader) role(rec Record) {
	name := rec.Field(0)
	if !groupForm.MatchString(name) {
		r.refuse(rec, 0, "expected a role name of letters, digits, '.', '_' or '-'", "ignore role '%s' - invalid characters in role name", name)
		return
	}
	privileges := r.c.Roles[name]
	if _, fixed := builtin[name]; fixed || privileges == nil {
		privileges = map[string]bool{}
	}
	for _, privilege := range schema.SplitList(rec.Field(1)) {
		if IsPrivilege(privilege) {
			privileges[privilege] = true
		} else {
			r.doubt(rec, 1, "ignore invalid privilege '%s'", privilege)
		}
	}
	if _, fixed := builtin[name]; !fixed {
		r.c.Roles[name] = privileges
	}
}

func (r *Reader) pool(rec Record) {
	name := rec.Field(0)
	if !poolForm.MatchString(name) {
		r.refuse(rec, 0, "expected a pool name of at most three parts joined by '/'", "ignore pool '%s' - invalid characters in pool name", name)
		return
	}
	p := r.c.Pool(name)
	if comment := free(rec.Field(1)); comment != "" {
		p.Comment = comment
	}
	for _, id := range schema.SplitList(rec.Field(2)) {
		vmid, err := strconv.Atoi(id)
		switch {
		case err != nil || !digits.MatchString(id):
			r.refuse(rec, 2, "'"+id+"' is not a VMID", "ignore invalid vmid '%s' in pool '%s'", id, name)
		case r.c.VMs[vmid] != "":
			r.refuse(rec, 2, fmt.Sprintf("guest %d is already in pool '%s'", vmid, r.c.VMs[vmid]), "ignore duplicate vmid '%d' in pool '%s'", vmid, name)
		default:
			p.VMs[vmid] = true
			r.c.VMs[vmid] = name
		}
	}
	for _, storage := range schema.SplitList(rec.Field(3)) {
		if storageForm.MatchString(storage) {
			p.Storages[storage] = true
		} else {
			r.refuse(rec, 3, "'"+storage+"' is not a storage ID", "ignore invalid storage '%s' in pool '%s'", storage, name)
		}
	}
	r.networks(rec, p)
}

// Pool returns a pool, made with those it is nested in.
func (c *Config) Pool(name string) *Pool {
	if p := c.Pools[name]; p != nil {
		return p
	}
	p := newPool()
	c.Pools[name] = p
	if parent := path.Dir(name); parent != "." {
		p.Parent = parent
		c.Pool(parent).Pools[name] = true
	}
	return p
}

// maxPathElements bounds an ACL path, whose cost grows with the square of its depth. The deepest object has five.
const maxPathElements = 32

// NormalizePath returns the canonical form of a path of access control.
func NormalizePath(p string) (string, bool) {
	if p == "" || p == "0" || !pathForm.MatchString(p) {
		return "", false
	}
	elements := strings.FieldsFunc(p, func(c rune) bool { return c == '/' })
	if len(elements) > maxPathElements {
		return "", false
	}
	return "/" + strings.Join(elements, "/"), true
}

// IsObjectPath reports whether a normalized path has a form on which permissions are checked.
func IsObjectPath(p string) bool { return objectPaths.MatchString(p) }

// aclFields are propagate, the path, the members and the roles.
const aclFields = 4

// extraFields returns the fields after the roles of an ACL entry, without empty ones at the end.
func (r Record) extraFields() []string {
	extra := r.Fields[min(aclFields, len(r.Fields)):]
	for len(extra) > 0 && extra[len(extra)-1] == "" {
		extra = extra[:len(extra)-1]
	}
	return extra
}

func (r *Reader) acl(rec Record) {
	where, ok := NormalizePath(rec.Field(1))
	if !ok {
		reason := "expected a path such as /vms/100"
		if strings.Count(rec.Field(1), "/") >= maxPathElements {
			reason += fmt.Sprintf(", with at most %d elements", maxPathElements)
		}
		r.refuse(rec, 1, reason, "ignore invalid path in acl '%.200s'", rec.Field(1))
		return
	}
	if !IsObjectPath(where) {
		r.warn(rec, 1, "no permission is checked on '%s', so this entry has no effect; expected a path such as /vms/100", where)
	}
	propagate := r.boolean(rec, 0, "propagate", truthy)
	extra := strings.Join(rec.extraFields(), ":")
	isRestricted := extra != "" && extra[0] != '#'
	if isRestricted {
		r.refuse(rec, aclFields, "expected nothing after the roles", "unknown part '%s' has no effect; while it is there, this entry grants nothing", extra)
	}
	for _, role := range schema.SplitList(rec.Field(3)) {
		switch {
		case !groupForm.MatchString(role):
			r.refuse(rec, 3, "'"+role+"' is not a role name", "ignore invalid role name '%s' in acl", role)
		case isRestricted && role != NoAccess: // the unknown part may limit the grant
			r.noteUnknown(rec, where, propagate)
		case !r.c.HasRole(role):
			r.doubt(rec, 3, "ignore invalid acl role '%s'", role)
			if strings.HasPrefix(role, "PVE") { // these names are reserved for built-in roles
				r.noteUnknown(rec, where, propagate)
			}
		default:
			for _, who := range schema.SplitList(rec.Field(2)) {
				r.grant(rec, where, who, role, propagate)
			}
		}
	}
}

// noteUnknown adds the members of an ACL entry to Node.Unknown.
func (r *Reader) noteUnknown(rec Record, where string, propagate bool) {
	node := r.c.Node(where, true)
	if node.Unknown == nil {
		node.Unknown = map[string]bool{}
	}
	for _, who := range schema.SplitList(rec.Field(2)) {
		node.Unknown[who] = node.Unknown[who] || propagate
	}
}

// grant gives somebody a role on a path.
func (r *Reader) grant(rec Record, where, who, role string, propagate bool) {
	node := r.c.Node(where, true)
	group, isGroup := strings.CutPrefix(who, "@")
	owner, token, isToken := CutToken(who)
	switch {
	case isGroup && groupForm.MatchString(group):
		if r.c.Groups[group] == nil {
			r.doubtUntil("group:"+group, rec, 2, "ignore invalid acl group '%s'", group)
		}
	case IsUser(who):
		if r.c.Users[who] == nil {
			r.doubtUntil("user:"+who, rec, 2, "ignore invalid acl member '%s'", who)
		}
	case !isToken:
		r.refuse(rec, 2, "expected users 'name@realm', groups '@name' or tokens 'name@realm!token'", "invalid user/group '%s' in acl", who)
		return
	case r.c.Users[owner] == nil || r.c.Users[owner].Tokens[token] == nil:
		r.doubt(rec, 2, "ignore invalid acl token '%s'", who)
		return
	}
	node.Grant(who, role, propagate)
}
