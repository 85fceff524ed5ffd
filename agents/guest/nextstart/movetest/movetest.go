// Package movetest checks with random files that the hot-plug plan of a kind of guest never detaches
// a volume or a card that moves to another key.
package movetest

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
)

// A Class is a set of resources and the keys that can have them.
type Class struct {
	Keys    []string
	Unknown string     // a misspelled key
	Values  [][]string // for each resource, its spellings
}

// A Step gives a key a value; "" removes the key.
type Step struct{ Key, Value string }

// A Planner returns the steps for a guest that runs with some settings, and the keys that stay pending.
type Planner func(inEffect map[string]string, file string) (steps []Step, pending []string)

// A placement has the values of a file by key, and the key of each resource.
type placement struct {
	values map[string]string
	keys   map[string]string // by the resource's first spelling
}

// place gives most resources a random key.
func place(random *rand.Rand, classes []Class, mayMistype bool) placement {
	p := placement{map[string]string{}, map[string]string{}}
	for _, c := range classes {
		keys := slices.Clone(c.Keys)
		if mayMistype {
			keys = append(keys, c.Unknown)
		}
		random.Shuffle(len(keys), func(i, j int) { keys[i], keys[j] = keys[j], keys[i] })
		for i, spellings := range c.Values {
			if random.IntN(4) > 0 {
				p.values[keys[i]], p.keys[spellings[0]] = spellings[random.IntN(len(spellings))], keys[i]
			}
		}
	}
	return p
}

// Run plans the way from one random file to another, a thousand times. Both also have the common settings.
func Run(t *testing.T, common map[string]string, classes []Class, plan Planner) {
	moves, steps := 0, 0
	for seed := range uint64(1000) {
		random := rand.New(rand.NewPCG(seed, 0))
		before, after := place(random, classes, false), place(random, classes, true)
		maps.Copy(before.values, common)
		maps.Copy(after.values, common)
		var moved []string
		for resource, key := range before.keys {
			if to := after.keys[resource]; to != "" && to != key {
				moved = append(moved, key)
			}
		}
		taken, err := converge(before.values, fileOf(after.values), moved, plan)
		if err != nil {
			t.Fatalf("seed %d: %v\nin effect:\n%sfile:\n%s", seed, err, fileOf(before.values), fileOf(after.values))
		}
		moves, steps = moves+len(moved), steps+taken
	}
	if moves == 0 || steps == 0 {
		t.Errorf("the files had %d moves and %d steps, want some of both", moves, steps)
	}
}

// converge takes steps until none is left, and counts them. The moved keys have to keep their
// values after each step, and be pending in each round.
func converge(started map[string]string, file string, moved []string, plan Planner) (taken int, err error) {
	inEffect := maps.Clone(started)
	for range 5 {
		steps, pending := plan(maps.Clone(inEffect), file)
		for _, key := range moved {
			if !slices.Contains(pending, key) {
				return taken, fmt.Errorf("%s has moved, but only %v are pending", key, pending)
			}
		}
		if len(steps) == 0 {
			return taken, nil
		}
		for _, step := range steps {
			if inEffect[step.Key] = step.Value; step.Value == "" {
				delete(inEffect, step.Key)
			}
			if slices.Contains(moved, step.Key) {
				return taken, fmt.Errorf("%s has moved, but a step sets it to %q", step.Key, step.Value)
			}
		}
		taken += len(steps)
	}
	return taken, fmt.Errorf("steps are left after %d", taken)
}

func fileOf(values map[string]string) string {
	var file strings.Builder
	for _, key := range slices.Sorted(maps.Keys(values)) {
		fmt.Fprintf(&file, "%s: %s\n", key, values[key])
	}
	return file.String()
}
