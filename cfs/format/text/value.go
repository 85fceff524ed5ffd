package text

import "strings"

// A ValueError is a writer's refusal of a value that would not be read back as it was given.
// Written as it came, such a value could add a setting that nobody has authorized.
type ValueError struct{ Key, Reason string }

func (e *ValueError) Error() string { return e.Key + ": " + e.Reason }

// CheckValue returns a *ValueError unless a value fits on the line of its key. Separators are
// the characters that end a value in the format, if it has any. Blanks around a value are
// allowed: no reader takes them for a part of it.
func CheckValue(key, value, separators string) error {
	reason := ""
	switch {
	case strings.ContainsAny(value, "\r\n"):
		reason = "property contains a line feed"
	case strings.Contains(value, "\x00"):
		reason = "property contains a NUL byte"
	case strings.ContainsAny(value, separators):
		reason = "property must not contain '" + string(value[strings.IndexAny(value, separators)]) + "'"
	default:
		return nil
	}
	return &ValueError{Key: key, Reason: reason}
}

// CheckWord is CheckValue for a key or a name, which ends at the first blank.
func CheckWord(key, word string) error {
	if err := CheckValue(key, word, ""); err != nil {
		return err
	}
	if fields := strings.Fields(word); len(fields) != 1 || fields[0] != word || word[0] == '#' {
		return &ValueError{Key: key, Reason: "expected one word"}
	}
	return nil
}
