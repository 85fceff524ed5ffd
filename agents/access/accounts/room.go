package accounts

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"etcpve/cfs/format/user"
	"etcpve/cfs/layout"
)

// shortComment is the length in bytes to which comments are cut to make room.
const shortComment = 64

// fit refuses a user.cfg that is too large, unless the change revokes access: then the longest
// comments are shortened until it fits. The history keeps their full text.
func fit(content string, revokes bool) (string, error) {
	if len(content) <= layout.MaxFile {
		return content, nil
	}
	if revokes {
		var err error
		if content, err = shortenComments(content); err != nil {
			return "", err
		}
	}
	if len(content) > layout.MaxFile {
		return "", fmt.Errorf("%s would be larger than %d bytes: delete tokens, users or comments first%s", user.File, layout.MaxFile, mostTokens(content))
	}
	return content, nil
}

func shortenComments(content string) (string, error) {
	excess := len(content) - layout.MaxFile
	content, err := user.Edit(content, func(c *user.Config) error {
		var comments []*string
		for _, u := range c.Users {
			comments = append(comments, &u.Comment)
			for _, t := range u.Tokens {
				comments = append(comments, &t.Comment)
			}
		}
		for _, g := range c.Groups {
			comments = append(comments, &g.Comment)
		}
		for _, p := range c.Pools {
			comments = append(comments, &p.Comment)
		}
		shortenLongest(comments, excess)
		return nil
	})
	if err != nil || len(content) <= layout.MaxFile {
		return content, err
	}
	lines := strings.Split(content, "\n")
	var comments []*string
	for i := range lines {
		if strings.HasPrefix(lines[i], "#") {
			comments = append(comments, &lines[i])
		}
	}
	shortenLongest(comments, len(content)-layout.MaxFile)
	return strings.Join(lines, "\n"), nil
}

// shortenLongest cuts the longest comments until they have lost excess bytes.
func shortenLongest(comments []*string, excess int) {
	slices.SortFunc(comments, func(a, b *string) int { return cmp.Compare(len(*b), len(*a)) })
	for _, comment := range comments {
		if excess <= 0 || len(*comment) <= shortComment {
			return
		}
		short := strings.ToValidUTF8((*comment)[:shortComment], "")
		excess, *comment = excess-len(*comment)+len(short), short
	}
}

// mostTokens names the user whose tokens take the most room, for an error message.
func mostTokens(content string) (hint string) {
	users, most := user.Parse(content).Users, 0
	for _, name := range slices.Sorted(maps.Keys(users)) {
		size := 0
		for id, t := range users[name].Tokens {
			size += len(id) + len(t.Comment)
		}
		if size > most {
			most, hint = size, fmt.Sprintf("; the tokens of '%s' take %d bytes", name, size)
		}
	}
	return hint
}
