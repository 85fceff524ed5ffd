package schema

import "etcpve/cfs/format/text"

// A Stock counts the unknown parts and values that a file already has, by text.Unknown.Name. A save
// may keep and move that many of each. One more is refused, because it is most likely a typo.
type Stock map[string]int

// StockOf counts the unknown parts and values among the refusals of a file.
func StockOf(refused []text.Error) Stock {
	stock, counts := Stock{}, map[[2]string]int{}
	for _, e := range refused {
		if u := e.Unknown; e.IsUnknown() {
			counts[[2]string{u.Scope, u.Name}]++
			stock[u.Name] = max(stock[u.Name], counts[[2]string{u.Scope, u.Name}])
		}
	}
	return stock
}

// Merge raises each count to that of another stock.
func (s Stock) Merge(other Stock) {
	for name, count := range other {
		s[name] = max(s[name], count)
	}
}

// Excuse divides the refusals of a save into those that stand, and warnings about the unknown parts
// and values that the stock covers.
func (s Stock) Excuse(refused []text.Error) (standing, warnings []text.Error) {
	counts := map[[2]string]int{}
	for _, e := range refused {
		u := e.Unknown
		counts[[2]string{u.Scope, u.Name}]++
		if e.IsUnknown() && counts[[2]string{u.Scope, u.Name}] <= s[u.Name] {
			warnings = append(warnings, e.AsKept())
		} else {
			standing = append(standing, e)
		}
	}
	return standing, warnings
}

// Refusal completes at, the place where a value begins, to the refusal of a save that adds u. Lines
// with the same class of key may pass u on to each other. Effect says what u does in a file that has it.
func (u Unknown) Refusal(at text.Error, class, effect string) text.Error {
	at = Place(u.Err, at)
	name := u.Text
	if u.Err.Key != "" && u.Err.Column == 0 { // a part is missing, whatever the others say
		name = u.Err.Key
	}
	at.Unknown.Name, at.Unknown.Warning, at.Unknown.Stops = class+": "+name, u.String()+" "+effect, u.Stops()
	return at
}
