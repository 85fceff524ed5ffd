package guest

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"etcpve/cfs/format/schema"
	"etcpve/cfs/format/text"
	"etcpve/cfs/layout"
)

// meta is the setting in which Proxmox VE notes facts about a guest. Every release adds some, so any
// save may add unknown parts to it, and nothing in it stops a start.
const meta = "meta"

// An Unknown is a part or value of a known setting that this release does not accept.
type Unknown struct {
	schema.Unknown
	Key        string
	StopsStart bool
}

// String returns the setting, the unknown text and its effect, as a status says them.
func (u Unknown) String() string { return u.Key + ": " + u.Unknown.String() + " " + u.effect() }

func (u Unknown) effect() string {
	switch {
	case u.StopsStart:
		return "keeps the guest from starting: change or delete it"
	case u.IsOutOfRange:
		return "is kept, although it is out of range"
	}
	return "is kept, and has no effect"
}

// unknownsOf judges the value of a known setting.
func unknownsOf(rule *schema.Property, key, written string) (all []Unknown) {
	value, formErr := readValue(rule, key, written)
	if formErr == nil && rule.CheckLimits(value) == nil {
		return nil
	}
	found := rule.Unknowns(written)
	if found == nil || found[0].IsOutOfRange && formErr != nil { // guests' numbers have no sign
		found = []schema.Unknown{{Text: written, Err: formErr}}
	}
	isHarmless := key == meta || strings.TrimSpace(written) == ""
	for _, u := range found {
		all = append(all, Unknown{Unknown: u, Key: key, StopsStart: u.Stops() && !isHarmless})
	}
	return all
}

// refusal completes at, the place where the value begins, to the refusal of a save that adds u.
func (u Unknown) refusal(kind layout.Kind, at text.Error) text.Error {
	class := strings.TrimRight(u.Key, "0123456789")
	if IsVolume(kind, u.Key) || class == "unused" || class == "cdrom" {
		class = "volume"
	}
	at.Key = u.Key
	at = u.Refusal(at, class, u.effect())
	at.Unknown.Stops = u.StopsStart
	if at.Message = u.Err.Reason; u.Err.Key != "" {
		at.Message = u.Err.Key + ": " + at.Message
	}
	return at
}

// Unknowns returns the unknown parts and values of a section, by key.
func (s *Section) Unknowns(kind layout.Kind) (all []Unknown) {
	for _, key := range s.Keys() {
		if rule := FileKeys(kind)[key]; rule != nil {
			all = append(all, unknownsOf(rule, key, s.Get(key))...)
		}
	}
	return all
}

// Unknowns returns the unknown parts and values of the settings with which a guest starts next.
func (c *Config) Unknowns() []Unknown { return c.NextStart().Unknowns(c.Kind) }

// NextStart returns a copy of the main section with the pending changes in effect.
func (c *Config) NextStart() *Section {
	next := c.Main.Clone()
	for key := range c.Pending.Deletions() {
		next.Delete(key)
	}
	for key, value := range c.Pending.values {
		if key != "delete" {
			next.Set(key, value)
		}
	}
	return next
}

// StartError returns why the settings of a guest do not allow its start: its profile cannot be used,
// or it has unknown values. It is nil if they allow it.
func (c *Config) StartError() error {
	if err := c.Main.ProfileError(); err != nil {
		return fmt.Errorf("%s: %w", Use, err)
	}
	var reasons []string
	for _, u := range c.Unknowns() {
		if u.StopsStart {
			reasons = append(reasons, u.String())
		}
	}
	if reasons == nil {
		return nil
	}
	return errors.New(strings.Join(reasons, "; "))
}

// KnownValue returns the value of a setting without its unknown parts.
func KnownValue(kind layout.Kind, key, value string) string {
	if rule := FileKeys(kind)[key]; rule != nil {
		return rule.WithoutUnknownParts(value)
	}
	return value
}

// BareVolume returns the volume ID in the value of unusedN or vmstate.
func BareVolume(value string) string {
	for part := range strings.SplitSeq(value, ",") {
		name, id, hasName := strings.Cut(part, "=")
		switch {
		case !hasName || strings.Contains(name, ":"):
			return part
		case name == "file" || name == "volume":
			return id
		}
	}
	return ""
}

// Bring lets a section be saved with the unknown parts and values of a line that moves into it from
// another guest or a backup. Key is the one that the line had there.
func (s *Section) Bring(kind layout.Kind, key, value string) {
	rule := FileKeys(kind)[key]
	if rule == nil {
		return
	}
	s.brought = slices.Clip(s.brought) // clones share it
	for _, u := range unknownsOf(rule, key, value) {
		s.brought = append(s.brought, u.refusal(kind, text.Error{}))
	}
}

// Stock counts the unknown parts and values with which the sections of a configuration were read, in
// whichever file, and those that were brought into them. A save of c that has no others adds none.
func (c *Config) Stock() schema.Stock {
	stock := schema.Stock{}
	for _, s := range append(slices.Collect(maps.Values(c.Snapshots)), c.Main, c.Pending) {
		brought := slices.Clone(s.brought)
		for i := range brought {
			brought[i].Unknown.Scope = "" // those that were brought count with those that were read
		}
		stock.Merge(schema.StockOf(brought))
	}
	return stock
}

// StockOf counts the unknown parts and values that a save over content may have.
func StockOf(kind layout.Kind, content string) schema.Stock {
	c, problems := Parse(kind, 0, content)
	var inFile, atStart []text.Error
	for _, p := range problems {
		inFile = append(inFile, p.Place)
	}
	for _, u := range c.Unknowns() { // a start joins two sections
		atStart = append(atStart, u.refusal(kind, text.Error{}))
	}
	stock := schema.StockOf(inFile)
	stock.Merge(schema.StockOf(atStart))
	return stock
}

// Added returns the refusals of Check, except for the unknown parts and values that a stock covers.
func Added(kind layout.Kind, vmid uint32, content string, stock schema.Stock) []text.Error {
	refusals, _ := Check(kind, vmid, content)
	var all []text.Error
	for _, e := range refusals {
		all = append(all, *e)
	}
	added, _ := stock.Excuse(all)
	return added
}
