package sample

import (
	"bytes"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"time"
)

// Recent is a directory with the samples of the last rounds, a file each. Collectors that poll
// seldom read it: round-robin files have means and rates, and not the counters. "" keeps nothing.
type Recent string

// Limits of what is kept: half an hour, and less of a large cluster, as it is held in memory.
const (
	recentRounds = 180
	recentBytes  = 4 << 20
)

// Add keeps the lines of one round, and removes the oldest rounds.
func (r Recent) Add(content []byte, now time.Time) error {
	if r == "" || len(content) == 0 {
		return nil
	}
	if err := os.MkdirAll(string(r), 0o700); err != nil {
		return err
	}
	rounds, err := os.ReadDir(string(r))
	for keep := min(recentRounds, recentBytes/len(content)); len(rounds) >= max(keep, 1); rounds = rounds[1:] {
		err = errors.Join(err, os.Remove(filepath.Join(string(r), rounds[0].Name())))
	}
	return errors.Join(err, os.WriteFile(filepath.Join(string(r), strconv.FormatInt(now.Unix(), 10)), content, 0o600))
}

// After returns the rounds after a Unix time, the oldest first.
func (r Recent) After(start int64) (all []Samples, err error) {
	rounds, err := os.ReadDir(string(r))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	for _, round := range rounds {
		if at, _ := strconv.ParseInt(round.Name(), 10, 64); at < start {
			continue
		}
		content, err := os.ReadFile(filepath.Join(string(r), round.Name()))
		if err != nil && !errors.Is(err, fs.ErrNotExist) { // it was the oldest
			return nil, err
		}
		whole := content[:bytes.LastIndexByte(content, '\n')+1] // the newest may be half written
		all = append(all, Parse(string(whole)))
	}
	return all, err
}
