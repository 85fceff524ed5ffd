// Package handlebars renders the templates of notifications.
//
// It owns the dialect of Proxmox VE: its helpers, and that only HTML is escaped. The language
// itself is the library's. It never reads a file, and templates see plain JSON values only,
// so they cannot call anything but helpers.
package handlebars

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/aymerick/raymond"
	"github.com/aymerick/raymond/ast"
	"github.com/aymerick/raymond/parser"

	"etcpve/cfs/format/lazyregexp"
)

// A Format is the kind of text that a template makes.
type Format int

// The formats.
const (
	Plain Format = iota
	HTML
)

// maxLoops is how deep loops may nest: each level multiplies the size of the result.
const maxLoops = 3

// Render fills a template with data. A name that the data lacks stays empty.
func (f Format) Render(source string, data map[string]any) (text string, err error) {
	defer func() {
		if r := recover(); r != nil { // the library passes on the panics of reflection
			err = fmt.Errorf("%v", r)
		}
		if err != nil {
			reason, _, _ := strings.Cut(err.Error(), "\nCurrent node:")
			err = fmt.Errorf("template: %s", strings.Join(strings.Fields(reason), " "))
		}
	}()
	source = closedByBrace.ReplaceAllStringFunc(source, separate)
	program, err := parser.Parse(source)
	if err != nil {
		return "", err
	}
	if err := check(program, 0); err != nil {
		return "", err
	}
	encoded, err := json.Marshal(data)
	if err != nil {
		return "", err
	}
	var values any
	if err := json.Unmarshal(encoded, &values); err != nil {
		return "", err
	}
	template := raymond.MustParse(source)
	template.RegisterHelpers(f.helpers())
	return template.Exec(f.values(values))
}

// closedByBrace matches a tag that a brace follows, as at the end of a JSON object.
var closedByBrace = lazyregexp.New(`\{\{+[^{}]*\}\}\}`)

// separate puts an empty string between a tag and that brace: the library would take the three
// braces for the end of a {{{raw value}}}.
func separate(tag string) string {
	if strings.HasPrefix(tag, "{{{") {
		return tag
	}
	return strings.TrimSuffix(tag, "}") + ` {{~escape ""~}} }`
}

// values marks the strings of a plain text as safe: the library escapes all others.
func (f Format) values(value any) any {
	switch v := value.(type) {
	case string:
		if f == Plain {
			return raymond.SafeString(v)
		}
	case []any:
		for i := range v {
			v[i] = f.values(v[i])
		}
	case map[string]any:
		for key := range v {
			v[key] = f.values(v[key])
		}
	}
	return value
}

// check refuses loops that nest too deep, and unknown helpers, for which the library prints nothing.
func check(program *ast.Program, loops int) error {
	if program == nil {
		return nil
	}
	for _, node := range program.Body {
		var err error
		switch n := node.(type) {
		case *ast.MustacheStatement:
			err = checkCall(n.Expression)
		case *ast.BlockStatement:
			inner := loops
			if name := n.Expression.HelperName(); name != "if" && name != "unless" && name != "with" {
				inner++
			}
			if inner > maxLoops {
				return fmt.Errorf("line %d: more than %d nested loops", n.Line, maxLoops)
			}
			err = cmp.Or(checkCall(n.Expression), check(n.Program, inner), check(n.Inverse, loops))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func checkCall(e *ast.Expression) error {
	name := e.HelperName()
	if len(e.Params) > 0 && Plain.helpers()[name] == nil && !slices.Contains([]string{"if", "unless", "with", "each"}, name) {
		return fmt.Errorf("line %d: unknown helper '%s'", e.Line, e.Canonical())
	}
	for _, param := range e.Params {
		if sub, ok := param.(*ast.SubExpression); ok {
			if err := checkCall(sub.Expression); err != nil {
				return err
			}
		}
	}
	return nil
}
