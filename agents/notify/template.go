package notify

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path/filepath"
	"strings"

	"etcpve/agents/kit/notification"
	"etcpve/agents/kit/tunnel"
	"etcpve/agents/notify/handlebars"
)

// templates is the directory of the cluster's own wordings, as in Proxmox VE.
const templates = "notification-templates/default"

// worded is an event with the subject and the bodies that templates give its type. A broken
// template must not lose an alarm: the built-in text is sent, with the mistake below it.
func (s Service) worded(e notification.Event) notification.Event {
	data, mistakes := s.variables(e), ""
	word := func(part string, format handlebars.Format, builtin string) string {
		name := filepath.Join(templates, e.Fields["type"]+"-"+part+".hbs")
		source, err := s.Tree.ReadFile(name)
		if err == nil {
			var text string
			if text, err = format.Render(string(source), data); err == nil {
				return text
			}
		}
		if !errors.Is(err, fs.ErrNotExist) {
			mistakes += fmt.Sprintf("\n\n%s was not used: %s", name, err)
		}
		return builtin
	}
	e.Title = strings.Join(strings.Fields(word("subject.txt", handlebars.Plain, e.Title)), " ")
	e.HTML = word("body.html", handlebars.HTML, "")
	e.Text = word("body.txt", handlebars.Plain, e.Text)
	e.Text += mistakes
	return e
}

// variables are what a template can name of an event.
func (s Service) variables(e notification.Event) map[string]any {
	data := map[string]any{"title": e.Title, "message": e.Text, "severity": e.Severity, "timestamp": e.Time.Unix(), "fields": e.Fields}
	for name, value := range e.Fields {
		data[name] = value
	}
	data["hostname"], data["fqdn"] = s.Node, notification.FQDN(s.Node)
	if members, err := tunnel.ReadMembers(s.Tree); err == nil {
		data["cluster-name"] = members.Name
	}
	maps.Copy(data, e.Data)
	return data
}
