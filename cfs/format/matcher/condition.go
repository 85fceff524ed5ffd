package matcher

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"etcpve/cfs/format/schema"
)

// The types of conditions.
const (
	fieldType    = "field"
	severityType = "severity"
	calendarType = "calendar"
)

var severities = []string{"info", "notice", "warning", "error", "unknown"}

// A Condition asks one thing about an event.
type Condition struct {
	Type string `json:"type"`

	// A field has one of the Values, or matches Regex. An event without the field does neither.
	Field  string   `json:"field,omitzero"`
	Values []string `json:"values,omitzero"`
	Regex  *string  `json:"regex,omitzero"`

	Severities []string `json:"severities,omitzero"`
	Schedule   string   `json:"schedule,omitzero"`

	pattern *regexp.Regexp // of Regex
	window  window         // of Schedule
}

func (c *Condition) holds(e Event) bool {
	switch c.Type {
	case severityType:
		return slices.Contains(c.Severities, e.Severity)
	case calendarType:
		return c.window.contains(e.Time)
	}
	value, exists := e.Fields[c.Field]
	if c.pattern != nil {
		return exists && c.pattern.MatchString(value)
	}
	return exists && slices.Contains(c.Values, value)
}

// prepare checks and compiles a condition that was read from JSON.
func (c *Condition) prepare() error {
	if err := c.checkMembers(); err != nil {
		return err
	}
	if err := c.compile(); err != nil {
		return err
	}
	return c.checkValues()
}

// checkMembers refuses a condition that lacks a member of its type, or has one of another type.
func (c *Condition) checkMembers() error {
	members := countTrue(c.Field != "", c.Values != nil, c.Regex != nil, c.Severities != nil, c.Schedule != "")
	switch c.Type {
	case fieldType:
		hasTest := len(c.Values) > 0 || c.Regex != nil
		if members != 2 || c.Field == "" || !hasTest {
			return errors.New("a match of type field takes field, and either values or regex")
		}
	case severityType:
		if members != 1 || len(c.Severities) == 0 {
			return errors.New("a match of type severity takes a list of severities")
		}
	case calendarType:
		if members != 1 || c.Schedule == "" {
			return errors.New("a match of type calendar takes a schedule")
		}
	default:
		return fmt.Errorf("unknown match type '%s': expected field, severity or calendar", c.Type)
	}
	return nil
}

func (c *Condition) compile() (err error) {
	if c.Regex != nil {
		c.pattern, err = regexp.Compile(*c.Regex)
	}
	if c.Type == calendarType {
		c.window, err = parseWindow(c.Schedule)
	}
	return err
}

// checkValues refuses values that can be evaluated, and that no event can have.
func (c *Condition) checkValues() error {
	for _, severity := range c.Severities {
		if !slices.Contains(severities, severity) {
			return fmt.Errorf("unknown severity '%s': expected one of %s", severity, strings.Join(severities, ", "))
		}
	}
	if c.window.end < c.window.start {
		return fmt.Errorf("'%s' ends before it begins; split it at midnight", c.Schedule)
	}
	return nil
}

// conditionKeys are those of SimpleKeys that hold conditions.
var conditionKeys = []string{"match-calendar", "match-field", "match-severity"}

// parseSimple reads a value of one of conditionKeys.
func parseSimple(key, value string) (*Condition, error) {
	switch key {
	case "match-severity":
		return &Condition{Type: severityType, Severities: schema.SplitList(value)}, nil
	case "match-calendar":
		c := &Condition{Type: calendarType, Schedule: value}
		return c, c.compile()
	}
	how, rest, _ := strings.Cut(value, ":")
	name, wanted, hasValue := strings.Cut(rest, "=")
	c := &Condition{Type: fieldType, Field: name}
	switch {
	case hasValue && how == "exact":
		for one := range strings.SplitSeq(wanted, ",") {
			c.Values = append(c.Values, strings.TrimSpace(one))
		}
	case hasValue && how == "regex":
		c.Regex = &wanted
	default:
		return nil, errors.New("expected exact:NAME=VALUE or regex:NAME=PATTERN")
	}
	return c, c.compile()
}

// CheckSimple refuses an invalid value of match-calendar, match-field or match-severity.
func CheckSimple(key, value string) error {
	c, err := parseSimple(key, value)
	if err != nil {
		return err
	}
	return c.checkValues()
}
