package notify

import (
	"bytes"
	"encoding/json"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
)

// templates is the directory of the cluster's own wordings, as in Proxmox VE.
const templates = "notification-templates/default"

// worded is an event with the subject and the body that templates give its type.
func (s Service) worded(e Event) Event {
	word := func(part, builtin string) string {
		text, err := os.ReadFile(filepath.Join(s.Tree, templates, e.Fields["type"]+"-"+part+".txt.hbs"))
		if err != nil || bytes.Contains(place.ReplaceAll(text, nil), []byte("{{")) {
			return builtin // a template with blocks or other helpers must not garble an alarm
		}
		return fill(string(text), e, nil)
	}
	subject, body := word("subject", e.Title), word("body", e.Text)
	e.Title, e.Text = strings.Join(strings.Fields(subject), " "), body
	return e
}

// place is where a template names something, perhaps in another form.
var place = regexp.MustCompile(`\{\{\s*(?:(url-encode|escape|json)\s+)?([\w.-]+)\s*\}\}`)

// fill puts an event into a template. What is not known stays empty.
func fill(template string, e Event, hidden map[string]string) string {
	return place.ReplaceAllStringFunc(template, func(text string) string {
		m := place.FindStringSubmatch(text)
		var value any
		switch name := m[2]; {
		case name == "title":
			value = e.Title
		case name == "message":
			value = e.Text
		case name == "severity":
			value = e.Severity
		case name == "timestamp":
			value = strconv.FormatInt(e.Time.Unix(), 10)
		case name == "fields":
			value = e.Fields
		case strings.HasPrefix(name, "secrets."):
			value = hidden[strings.TrimPrefix(name, "secrets.")]
		default:
			value = e.Fields[strings.TrimPrefix(name, "fields.")]
		}
		quoted, err := json.Marshal(value)
		if err != nil {
			return ""
		}
		plain, isText := value.(string)
		switch {
		case m[1] == "json" || !isText:
			return string(quoted)
		case m[1] == "escape":
			return string(quoted[1 : len(quoted)-1])
		case m[1] == "url-encode":
			return url.QueryEscape(plain)
		}
		return plain
	})
}
