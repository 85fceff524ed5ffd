package report

import "strings"

// OfPower derives the status of a power file, which asks for the run state wanted, from the
// status of its guest. It is applied only while the guest is in that state.
func OfPower(ofGuest []byte, wanted, digest string) []byte {
	guest := parse(ofGuest)
	actual := guest.value("guest")
	state, more := Pending, lines{}
	for _, l := range guest {
		if l.Key == "error" || l.Key == "reason" || l.Key == "pending" && strings.HasPrefix(l.Value, "power: ") {
			more = append(more, l)
		}
	}
	switch {
	case guest.state() == Unknown:
		state = Unknown
	case wanted == "" || wanted == actual:
		state, more = Applied, nil
	case guest.state() == Failed:
		state = Failed
	case more.value("pending") == "":
		more = append(more, Line{"pending", "power: the guest is not " + wanted + " yet"})
	}
	return append(lines{{"state", string(state)}, {"digest", digest}, {"guest", actual}}, more...).text()
}
