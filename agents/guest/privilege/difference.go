package privilege

import (
	"maps"
	"slices"

	"etcpve/cfs/format/guest"
	"etcpve/cfs/layout"
)

// changedKeys are the settings that two sections do not have alike, sorted.
func changedKeys(kind layout.Kind, before, after *guest.Section) []string {
	keys := slices.Concat(before.Keys(), after.Keys(), []string{"description"})
	slices.Sort(keys)
	return slices.DeleteFunc(slices.Compact(keys), func(key string) bool {
		return Authorizer{Kind: kind}.Unchanged(key, before, after)
	})
}

// Unchanged reports whether two sections have the same value of a setting, or both lack it.
func (j Authorizer) Unchanged(key string, before, after *guest.Section) bool {
	return before.Has(key) == after.Has(key) && sameValue(j.Kind, key, before, after)
}

// sameValue compares property strings by their parts, whatever their order.
func sameValue(kind layout.Kind, key string, before, after *guest.Section) bool {
	if before.Get(key) == after.Get(key) {
		return true
	}
	was, err1 := before.Values(kind, key)
	is, err2 := after.Values(kind, key)
	return err1 == nil && err2 == nil && len(was) > 0 && maps.Equal(was, is)
}

func equal(kind layout.Kind, a, b *guest.Section) bool {
	return len(changedKeys(kind, a, b)) == 0 && slices.Equal(a.Raw, b.Raw)
}

func removedKeys(before, after *guest.Section) []string {
	return slices.DeleteFunc(before.Keys(), after.Has)
}

// sectionNames are the names that either side has, sorted.
func sectionNames(before, after map[string]*guest.Section) []string {
	all := map[string]*guest.Section{}
	maps.Copy(all, before)
	maps.Copy(all, after)
	return slices.Sorted(maps.Keys(all))
}
