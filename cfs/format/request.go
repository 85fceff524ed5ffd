package format

import (
	"strings"

	"etcpve/cfs/format/tasks"
	"etcpve/cfs/format/text"
)

// request is the check of a task request.
type request struct{ whole }

func newRequestReader(path string) reader {
	return &request{whole{file: path, check: func(content string) (refused, _ []text.Error) { return tasks.Check(content, true), nil }}}
}

// Problems checks the lines so far. A key that is missing may still follow.
func (r *request) Problems() []text.Error {
	if r.content.Len() > longestEarly {
		return nil
	}
	problems := tasks.Check(r.content.String(), false)
	for i := range problems {
		problems[i].File = r.file
	}
	return problems
}

// withoutListSeparators replaces the NUL bytes in the value of a request's line. API clients separate
// the items of a list with them, such as a container's environment variables.
func withoutListSeparators(line string) string {
	key, value, ok := strings.Cut(line, ": ")
	if !ok {
		return line
	}
	return key + ": " + strings.ReplaceAll(value, "\x00", " ")
}
