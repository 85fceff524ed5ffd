package backup

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"time"

	"etcpve/agents/backup/jobs"
	"etcpve/agents/backup/trial"
	"etcpve/agents/guest/job"
	schedule "etcpve/agents/kit/jobs"
	"etcpve/agents/kit/task"
	"etcpve/agents/storage"
	"etcpve/cfs/format/definitions"
	"etcpve/cfs/format/property"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/format/settings"
	"etcpve/cfs/format/shellwords"
)

// options are those of one run.
type options struct {
	job.Backup
	storage     string   // "" where dumpDir is meant
	depot       *depot   // that it has, nil if backups are files
	dumpDir     string   // of the storage too, once that is active
	packer      []string // the program that compresses, nil for none
	ending      string   // that it adds to a name
	frames      int      // threads that write seekable zstd in its place, 0 for none
	lockWait    time.Duration
	keep        storage.Retention
	remove      bool   // what keep does not keep
	most        int    // backups of a guest, 0 for any number
	fleecing    string // the storage for what VMs overwrite, "" for none
	fleece      string // its directory, or else Scratch
	protected   bool
	notes       string
	script      string
	catalog     storage.Catalog // reads the script
	warnings    []error         // about settings that are passed over
	ineffective []string        // what is asked for and changes nothing

	asked, defaults map[string]string // the task's parameters, and the node's own settings
	privileged      bool              // may protect any number of backups
	stopped         <-chan struct{}   // closed when the task is to end
	guest           *guestRun         // nil outside a guest's backup
	series          string            // of that guest's backups

	pipe   string        // that the only archive goes into, instead of a file
	verify *trial.Limits // nil: a backup is not tried
	report *report
}

// options reads the parameters of a task, and the node's own settings for what they do
// not say. What depends on the storage is left to applyStorageSettings.
func (b Backups) options(params map[string]string) (o options, err error) {
	defaults, passed, err := Defaults(b.Defaults)
	if err != nil {
		return o, err
	}
	if params["storage"] != "" && params["dumpdir"] != "" { // methods refuse this, but a stored job must go on making backups
		params = maps.Clone(params)
		delete(params, "dumpdir")
		passed = append(passed, errors.New("dumpdir: has no effect, because a storage is given too"))
	}
	o.asked, o.defaults, o.warnings, o.catalog = params, defaults, passed, b.Catalog
	o.storage, o.dumpDir = Target(params, defaults)
	all, err := jobs.Choose(params, "", defaults)
	if err != nil {
		return o, err
	}
	get := func(key string) string { return all.Values[key] }
	number := func(key string, otherwise int) int {
		n, e := strconv.Atoi(cmp.Or(get(key), strconv.Itoa(otherwise)))
		if e != nil || n < 0 {
			err = errors.Join(err, fmt.Errorf("%s: '%s' is not a number", key, get(key)))
		}
		return n
	}
	o.Mode = cmp.Or(get("mode"), "snapshot")
	if !slices.Contains([]string{"snapshot", "suspend", "stop"}, o.Mode) {
		return o, fmt.Errorf("mode: '%s' is not one of snapshot, suspend, stop", o.Mode)
	}
	o.Limit, o.Gently = int64(number("bwlimit", 0)), gently(number("ionice", 7))
	o.Workers, o.Entries = performance(defaults["performance"], params["performance"])
	o.StopWait = time.Duration(number("stopwait", 10)) * time.Minute
	o.lockWait = time.Duration(number("lockwait", 180)) * time.Minute
	o.Scratch = cmp.Or(get("tmpdir"), defaultScratch)
	if o.verify, err = limits(get("verify"), o.Scratch); err != nil {
		return o, err
	}
	if o.fleecing, o.ineffective, err = effects(all.Values, err); err != nil {
		return o, err
	}
	o.Detect = get("pbs-change-detection-mode")
	o.Exclude = excluded(defaults["exclude-path"], params["exclude-path"], schema.IsTrue(get("stdexcludes"), true))
	o.protected, o.notes, o.script = schema.IsTrue(get("protected"), false), get("notes-template"), get("script")
	if pipe := params["stdout"]; filepath.IsAbs(pipe) { // else it is a truth: not asked for
		if len(schema.SplitList(params["vmid"])) != 1 {
			return o, errors.New("stdout: specify exactly one guest")
		}
		o.pipe, o.storage, o.dumpDir = pipe, "", ""
	}
	threads, others := number("zstd", 1), number("pigz", 0)
	if b.isDatastore(o.storage) { // which compresses by itself, and needs no program for it
		return o, err
	}
	err = o.compress(get("compress"), threads, others, err)
	return o, err
}

// isDatastore reports whether a storage keeps deduplicated backups. It may be disabled.
func (b Backups) isDatastore(id string) bool {
	s := b.storageConfig(id)
	if s == nil {
		return false
	}
	_, is := b.Catalog.Plugins[s.Type].(storage.Depot)
	return is
}

// storageConfig returns a storage's settings even if it is disabled, and nil if there are none.
func (b Backups) storageConfig(id string) *storage.Config {
	all, _, _ := storage.ReadConfigs(b.Tree) // Catalog.Find reports the error when the storage is used
	if i := slices.IndexFunc(all, func(s *storage.Config) bool { return s.ID == id }); i >= 0 {
		return all[i]
	}
	return nil
}

// applyStorageSettings completes the options of a run whose target is active.
func (b Backups) applyStorageSettings(o *options, log *task.Log) error {
	if o.pipe != "" {
		return nil
	}
	if o.Detect != "" && o.depot == nil {
		log.Printf("pbs-change-detection-mode: has no effect on archives")
	}
	rule := ""
	if o.storage != "" {
		s, _, err := b.Catalog.Find(o.storage)
		if err != nil {
			return err
		}
		rule = s.Retention()
		if s.Unknown != "" && o.asked["prune-backups"] == "" {
			log.Warnf("no backups are pruned: %s", s.Unknown)
		}
	}
	if usesNodeRule := rule == "" && o.asked["prune-backups"] == "" && o.defaults["prune-backups"] != ""; usesNodeRule {
		bad, err := BadKeys(b.Tree, storage.File, definitions.Storage)
		if err != nil {
			return err
		}
		if key := bad[o.storage]; key != "" {
			log.Warnf("no backups are pruned: the key '%s' of storage '%s' is unknown or has an invalid value", key, o.storage)
			rule = schedule.KeepAll
		}
	}
	all, err := jobs.Choose(o.asked, rule, o.defaults)
	for _, warning := range all.Warnings {
		log.Warnf("%s", warning)
	}
	o.keep, o.remove, o.most = all.Keep, all.Remove, all.Most
	return err
}

// compress chooses what compresses archives.
func (o *options) compress(how string, zstd, pigz int, err error) error {
	if zstd = cmp.Or(zstd, halfTheCores()); how == "zstd" {
		o.frames = zstd
	}
	o.packer, o.ending, err = packer(how, zstd, pigz, err)
	return err
}

// defaultScratch is the directory for what is in the way meanwhile.
const defaultScratch = "/var/tmp"

// Target returns the storage or the directory that a run's archives go to.
func Target(params, defaults map[string]string) (storageID, dir string) {
	switch {
	case params["storage"] != "" || params["dumpdir"] != "":
		return params["storage"], params["dumpdir"]
	case defaults["storage"] == "" && defaults["dumpdir"] != "":
		return "", defaults["dumpdir"]
	}
	return cmp.Or(defaults["storage"], "local"), ""
}

// gently begins the command line of a program that has a priority at the disks: 0 is the
// highest, 7 the lowest, and 8 waits until nobody else needs them.
func gently(priority int) []string {
	if priority > 7 {
		return []string{"ionice", "-t", "-c", "3"}
	}
	return []string{"ionice", "-t", "-c", "2", "-n", strconv.Itoa(priority)}
}

// effects returns the storage that is named for fleecing, and says which settings of
// Proxmox VE have no effect here.
func effects(values map[string]string, err error) (fleecing string, ineffective []string, _ error) {
	parts, e := property.Split(values["fleecing"])
	on := false
	for _, part := range parts {
		switch part.Key {
		case "", "enabled":
			on = schema.IsTrue(part.Value, false)
		case "storage":
			fleecing = part.Value
		}
	}
	if !on && values["fleecing"] != "" {
		fleecing, ineffective = "", append(ineffective, "fleecing: cannot be disabled, because a slow backup target would stall the VMs")
	}
	return fleecing, ineffective, errors.Join(err, e)
}

// performance returns max-workers and pbs-entries-max. Each is taken from the run if it says so,
// and else from the node.
func performance(node, run string) (workers, entries int) {
	values := schema.Values{}
	for _, setting := range []string{node, run} {
		parts, _ := definitions.Jobs.Base["performance"].Format.Keys.Parse(setting) // checked where it was set
		maps.Copy(values, parts)
	}
	workers, _ = strconv.Atoi(values["max-workers"])
	entries, _ = strconv.Atoi(values["pbs-entries-max"])
	return cmp.Or(max(workers, 0), 16), entries
}

// remark says which settings do not count.
func (o options) remark(log *task.Log) {
	for _, warning := range o.warnings {
		log.Warnf("%s", warning)
	}
	for _, line := range o.ineffective {
		log.Printf("%s", line)
	}
}

// excluded are the patterns of files that containers' backups do not have: those of the
// node and of the run add up.
func excluded(node, run string, standard bool) []string {
	all := strings.FieldsFunc(node+"\n"+run, func(r rune) bool { return r == '\n' })
	for i, pattern := range all {
		all[i] = withoutTrailingSlash(pattern)
	}
	if standard {
		all = append(all, "/tmp/?*", "/var/tmp/?*", "/var/run/?*.pid")
	}
	return all
}

// withoutTrailingSlash rewrites a pattern for directories, which tar would not match at all. A plain
// path needs no slash. Any other pattern must not come to match files, so it names the contents.
func withoutTrailingSlash(pattern string) string {
	trimmed := strings.TrimRight(pattern, "/")
	switch {
	case trimmed == pattern || trimmed == "":
		return pattern
	case strings.HasPrefix(trimmed, "/") && !strings.ContainsAny(trimmed, "*?["):
		return trimmed
	}
	return trimmed + "/*"
}

// DefaultsFile has the node's own settings.
const DefaultsFile = "/etc/vzdump.conf"

// Defaults reads the file with the node's own settings; none is empty. What no backup
// heeds is passed over, and said. The patterns of all exclude-path lines are returned one per line.
func Defaults(path string) (values map[string]string, passed []error, err error) {
	values = map[string]string{}
	if path == "" {
		return values, nil, nil
	}
	content, err := os.ReadFile(path)
	if errors.Is(err, os.ErrNotExist) {
		return values, nil, nil
	}
	hasUnknown := false // in the retention settings
	for _, s := range settings.Parse(string(content)).Settings() {
		wrong := errors.New("no such setting")
		if _, takes := definitions.Jobs.Types["vzdump"].Options[s.Key]; takes {
			rule := definitions.Jobs.Base[s.Key]
			for _, u := range rule.Unknowns(s.Value) {
				hasUnknown = hasUnknown || s.Key == "prune-backups" || s.Key == "remove"
				if u.IsPart {
					passed = append(passed, fmt.Errorf("%s: line %d: %s: %s has no effect", path, s.Line, s.Key, u))
				}
			}
			s.Value = rule.WithoutUnknownParts(s.Value)
			wrong = rule.Check(s.Value)
		}
		if s.Key == "exclude-path" {
			var patterns []string
			patterns, wrong = shellwords.Split(s.Value)
			s.Value = strings.TrimPrefix(values[s.Key]+"\n"+strings.Join(patterns, "\n"), "\n")
		}
		if wrong != nil {
			passed = append(passed, fmt.Errorf("%s: line %d: %s: %w", path, s.Line, s.Key, wrong))
			continue
		}
		values[s.Key] = s.Value
	}
	if hasUnknown {
		delete(values, "prune-backups")
		passed = append(passed, fmt.Errorf("%s: prune-backups has no effect while the retention settings have an unknown part or value", path))
	}
	return values, passed, err
}

func halfTheCores() int { return max(runtime.NumCPU()/2, 1) }

// packer returns the program that compresses, and the ending of what it writes.
func packer(compress string, zstd, pigz int, err error) ([]string, string, error) {
	var argv []string
	ending := ""
	switch compress {
	case "", "0":
		return nil, "", err
	case "1", "lzo":
		argv, ending = []string{"lzop", "-c"}, ".lzo"
	case "gzip":
		argv, ending = []string{"gzip", "--rsyncable", "-c"}, ".gz"
		if pigz > 0 {
			if pigz == 1 {
				pigz = halfTheCores()
			}
			argv = []string{"pigz", "--rsyncable", "-c", "-p", strconv.Itoa(pigz)}
		}
	case "zstd":
		argv, ending = []string{"zstd", "-q", "-c", "--rsyncable", "--threads=" + strconv.Itoa(zstd)}, ".zst"
	default:
		return nil, "", errors.Join(err, fmt.Errorf("compress: '%s' is not one of 0, 1, gzip, lzo, zstd", compress))
	}
	if _, e := exec.LookPath(argv[0]); e != nil {
		err = errors.Join(err, fmt.Errorf("compress: program '%s' is missing: install the package %s", argv[0], argv[0]))
	}
	return argv, ending, err
}

// commandLine is the run as somebody would type it.
func commandLine(params map[string]string) string {
	words := schema.SplitList(params["vmid"])
	for _, key := range slices.Sorted(maps.Keys(params)) {
		if _, isOption := definitions.Jobs.Types["vzdump"].Options[key]; !isOption || key == "vmid" {
			continue
		}
		for value := range strings.SplitSeq(params[key], "\n") {
			words = append(words, "--"+key, shellwords.Quote(value))
		}
	}
	return strings.Join(words, " ")
}
