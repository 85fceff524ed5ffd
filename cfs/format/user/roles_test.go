package user

import (
	"os"
	"regexp"
	"slices"
	"testing"
)

func TestManualExplainsEveryPrivilege(t *testing.T) {
	page, err := os.ReadFile("../../../man/pveum.1")
	if err != nil {
		t.Fatal(err)
	}
	var explained []string
	for _, row := range regexp.MustCompile(`(?m)^\.It (\w+\.[\w.]+) Ta \w`).FindAllSubmatch(page, -1) {
		explained = append(explained, string(row[1]))
	}
	slices.Sort(explained)
	if !slices.Equal(explained, Privileges()) {
		t.Errorf("the table in pveum(1) has the privileges\n%v\nwant\n%v", explained, Privileges())
	}
}
