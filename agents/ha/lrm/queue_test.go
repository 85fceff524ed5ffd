package lrm

import (
	"fmt"
	"slices"
	"testing"

	"etcpve/agents/ha"
)

// A recorder notes the guests that jobs look at.
type recorder struct {
	Guests
	seen []string
}

func (r *recorder) Running(sid string) bool {
	r.seen = append(r.seen, sid)
	return false
}

// servedInRounds returns the services that one worker gets to, if it has time for a single job in each round.
func servedInRounds(services map[string]*ha.Service, rounds int, beforeRound func(round int)) []string {
	resources := map[string]ha.Resource{}
	for sid := range services {
		resources[sid] = ha.Resource{Node: "n1", Request: ha.WantStopped}
	}
	guests := &recorder{}
	w := newWork("n1", guests, func(ha.Level, string) {}, 1)
	for round := range rounds {
		beforeRound(round)
		w.plan(services)
		w.run(func() map[string]ha.Resource { return resources })
		w.drain()
	}
	return guests.seen
}

func stoppedServices(count int) map[string]*ha.Service {
	services := map[string]*ha.Service{}
	for i := range count {
		services[fmt.Sprint("vm:", 100+i)] = &ha.Service{State: ha.Stopped, Node: "n1", UID: fmt.Sprint(i)}
	}
	return services
}

func TestAnOrderOvertakesChecksAndEveryCheckGetsItsTurn(t *testing.T) {
	services := stoppedServices(4)
	got := servedInRounds(services, 5, func(round int) {
		if round == 1 {
			services["vm:103"] = &ha.Service{State: ha.RequestStop, Node: "n1", UID: "order"}
		}
	})
	if want := []string{"vm:100", "vm:103", "vm:101", "vm:102", "vm:100"}; !slices.Equal(got, want) {
		t.Errorf("the jobs ran in the order %v, want %v", got, want)
	}
}

func TestOrdersDoNotStarveChecks(t *testing.T) {
	services := stoppedServices(2)
	got := servedInRounds(services, ordersPerCheck+1, func(round int) {
		services["vm:100"] = &ha.Service{State: ha.RequestStop, Node: "n1", UID: fmt.Sprint("order", round)}
	})
	if !slices.Contains(got, "vm:101") {
		t.Errorf("the jobs were for %v, want one for vm:101", got)
	}
}
