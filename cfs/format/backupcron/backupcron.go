// Package backupcron reads and edits vzdump.cron, the older file of backup jobs, and takes a guest
// out of the jobs of either file. It never runs a job.
package backupcron

import (
	"crypto/sha1"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strconv"
	"strings"

	"etcpve/cfs/format/definitions"
	"etcpve/cfs/format/lazyregexp"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/format/shellwords"
)

// File has backup jobs in the form of /etc/cron.d, as Proxmox VE wrote them before 7.1.
const File = "vzdump.cron"

// A Job is one line of File, with its settings as jobs.cfg would have them.
type Job struct {
	ID     string // "DIGEST:NUMBER", as in Proxmox VE: it changes with the file
	Line   int    // from 1
	Values map[string][]string

	prefix string // the line up to and including the program's name
}

var (
	cronLine     = lazyregexp.New(`^\s*((@\w+|(?:\S+\s+){4}\S+)\s+root\s+(\S+))(.*)$`)
	cronVariable = lazyregexp.New(`^\s*\w+\s*=`)
	discarded    = lazyregexp.New(`(\s+([12&]?>\s*/dev/null|2>&1))+\s*$`)
	quotedText   = lazyregexp.New(`'[^']*'|\\.|"[^"$` + "`" + `]*"`)
)

// Parse returns the jobs of File, and an error for each line that is no such job.
func Parse(text string) (all []Job, problems []error) {
	digest := sha1.Sum([]byte(text))
	for i, line := range strings.Split(text, "\n") {
		if line = strings.TrimSpace(line); line == "" || line[0] == '#' || cronVariable.MatchString(line) {
			continue
		}
		job, err := parseCronLine(line)
		if err != nil {
			problems = append(problems, fmt.Errorf("%s:%d: this line is not run: %w", File, i+1, err))
			continue
		}
		job.ID, job.Line = fmt.Sprintf("%x:%d", digest, len(all)+1), i+1
		all = append(all, job)
	}
	return all, problems
}

func parseCronLine(line string) (Job, error) {
	m := cronLine.FindStringSubmatch(line)
	if m == nil || strings.TrimPrefix(path.Base(m[3]), "#") != "vzdump" {
		return Job{}, errors.New("expected 'MINUTE HOUR DAY MONTH WEEKDAY root vzdump ARGUMENTS'")
	}
	schedule, err := cronSchedule(m[2])
	if err != nil {
		return Job{}, err
	}
	arguments := discarded.ReplaceAllString(m[4], "")
	if strings.ContainsAny(quotedText.ReplaceAllString(arguments, ""), ";&|<>$`") {
		return Job{}, errors.New("pipes, redirections, variables and further commands need a shell: use the option script")
	}
	words, err := shellwords.Split(arguments)
	if err != nil {
		return Job{}, err
	}
	values, err := cronOptions(words)
	if err != nil {
		return Job{}, err
	}
	values["schedule"], values["enabled"] = []string{schedule}, []string{"1"}
	if strings.Contains(m[3], "#") {
		values["enabled"] = []string{"0"}
	}
	return Job{Values: values, prefix: m[1]}, nil
}

// cronOptions reads the arguments of vzdump.
func cronOptions(words []string) (map[string][]string, error) {
	values := map[string][]string{}
	for i := 0; i < len(words); i++ {
		key, value, attached := "vmid", words[i], true
		if strings.HasPrefix(value, "-") {
			key, value, attached = strings.Cut(strings.TrimLeft(value, "-"), "=")
		}
		rule := definitions.Jobs.Base[key]
		next := ""
		if i+1 < len(words) {
			next = words[i+1]
		}
		_, isTruth := schema.ParseBool(next)
		switch {
		case attached:
		case rule != nil && rule.Type == "boolean" && !isTruth:
			value = "1"
		default:
			value, i = next, i+1
		}
		if key == "maxfiles" { // what prune-backups replaced
			key, value, rule = "prune-backups", "keep-last="+value, definitions.Jobs.Base["prune-backups"]
		}
		if _, known := definitions.Jobs.Types["vzdump"].Options[key]; !known {
			return nil, fmt.Errorf("unknown option '%s'", key)
		}
		if err := rule.Check(value); err != nil {
			return nil, fmt.Errorf("%s: %w", key, err)
		}
		switch {
		case rule.Type == "array":
			values[key] = append(values[key], value)
		case strings.HasSuffix(rule.Format.Name, "-list"):
			values[key] = []string{strings.Join(append(values[key], value), ",")}
		default:
			values[key] = []string{value}
		}
	}
	return values, nil
}

var (
	weekdays    = strings.Fields("sun mon tue wed thu fri sat sun")
	months      = strings.Fields("- jan feb mar apr may jun jul aug sep oct nov dec")
	cronAliases = map[string]string{"@hourly": "0 * * * *", "@daily": "0 0 * * *", "@midnight": "0 0 * * *", "@weekly": "0 0 * * 0", "@monthly": "0 0 1 * *", "@yearly": "0 0 1 1 *", "@annually": "0 0 1 1 *"}
)

// cronSchedule turns the five time fields of a cron line into a calendar event.
func cronSchedule(text string) (string, error) {
	if alias, ok := cronAliases[text]; ok {
		text = alias
	}
	fields := strings.Fields(text)
	if len(fields) != 5 {
		return "", fmt.Errorf("'%s' is not a valid time", text)
	}
	if fields[2] != "*" && fields[4] != "*" {
		return "", errors.New("a line with both a day of the month and a weekday is not supported")
	}
	var lists [5]string
	for i, f := range []struct {
		first, last int
		names       []string
	}{{0, 59, nil}, {0, 23, nil}, {1, 31, nil}, {1, 12, months}, {0, 7, weekdays}} {
		numbers, err := cronField(fields[i], f.first, f.last, f.names)
		if err != nil {
			return "", err
		}
		var words []string
		for _, n := range numbers {
			word := fmt.Sprintf("%02d", n)
			if i == 4 {
				word = weekdays[n]
			}
			if !slices.Contains(words, word) {
				words = append(words, word)
			}
		}
		if lists[i] = strings.Join(words, ","); fields[i] == "*" {
			lists[i] = "*"
		}
	}
	event := lists[1] + ":" + lists[0]
	if lists[2] != "*" || lists[3] != "*" {
		event = lists[3] + "-" + lists[2] + " " + event
	}
	if lists[4] != "*" {
		event = lists[4] + " " + event
	}
	return event, nil
}

// cronField expands a list of numbers, names, ranges and steps.
func cronField(field string, first, last int, names []string) (numbers []int, err error) {
	number := func(word string) int {
		if n, err := strconv.Atoi(word); err == nil {
			return n
		}
		return slices.Index(names, strings.ToLower(word))
	}
	for part := range strings.SplitSeq(field, ",") {
		span, every, stepped := strings.Cut(part, "/")
		from, to, step := first, last, 1
		if stepped {
			step = number(every)
		}
		if a, b, isRange := strings.Cut(span, "-"); isRange {
			if from, to = number(a), number(b); strings.EqualFold(b, "sun") && from > 0 {
				to = last
			}
		} else if span != "*" {
			from, to = number(span), number(span)
		}
		if from < first || to > last || from > to || step < 1 || step > last {
			return nil, fmt.Errorf("'%s' is not within %d-%d", part, first, last)
		}
		for n := from; n <= to; n += step {
			numbers = append(numbers, n)
		}
	}
	return numbers, nil
}

// Edit passes each job of File to edit, which may change its values, other than
// the schedule, and returns whether it stays. Lines that do not change are kept as they are.
func Edit(text string, edit func(Job) (keep bool)) string {
	lines := strings.SplitAfter(text, "\n")
	all, _ := Parse(text)
	for _, job := range all {
		before := job.String()
		if !edit(job) {
			lines[job.Line-1] = ""
		} else if after := job.String(); after != before {
			lines[job.Line-1] = after + "\n"
		}
	}
	return strings.Join(lines, "")
}

// DisableAll disables each line of File that runs vzdump, including those that only cron can run.
func DisableAll(text string) string {
	lines := strings.Split(text, "\n")
	for i, line := range lines {
		m := cronLine.FindStringSubmatch(line)
		if m != nil && path.Base(m[3]) == "vzdump" && !strings.Contains(m[1], "#") {
			lines[i] = strings.TrimSuffix(m[1], m[3]) + "#" + m[3] + m[4]
		}
	}
	return strings.Join(lines, "\n")
}

// String is the job as a line of File.
func (j Job) String() string {
	words := append([]string{j.prefix}, schema.SplitList(strings.Join(j.Values["vmid"], ","))...)
	for _, key := range slices.Sorted(maps.Keys(j.Values)) {
		for _, value := range j.Values[key] {
			if key != "vmid" && key != "schedule" && key != "enabled" {
				words = append(words, "--"+key, shellwords.Quote(value))
			}
		}
	}
	return strings.Join(words, " ")
}

// RemoveGuest takes a guest out of a job's lists vmid and exclude. It returns false if that
// leaves the job without guests. A key that is to go gets no values.
func RemoveGuest(job map[string][]string, vmid string) (keep bool) {
	for _, key := range []string{"vmid", "exclude"} {
		members := schema.SplitList(strings.Join(job[key], ","))
		rest := slices.DeleteFunc(slices.Clone(members), func(m string) bool { return m == vmid })
		switch {
		case len(rest) == len(members):
		case len(rest) > 0:
			job[key] = []string{strings.Join(rest, ",")}
		case key == "vmid":
			return false
		default:
			if job[key] = nil; job["all"] == nil && job["pool"] == nil && job["vmid"] == nil {
				job["all"] = []string{"1"} // which exclude implied
			}
		}
	}
	return true
}
