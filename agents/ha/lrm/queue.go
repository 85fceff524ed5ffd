package lrm

import "slices"

// ordersPerCheck is how many orders begin in a row while a routine check is waiting.
const ordersPerCheck = 8

// A queue holds at most one job for each service. Orders go before routine checks, and within each
// class the job that has waited longest goes first. Checks still get a share of the turns, because
// they restart the guests that have crashed.
type queue struct {
	jobs           map[string]job // by service
	orders, checks []string       // services, in the order of their arrival
	ordersInARow   int
}

func (q *queue) lineOf(j job) *[]string {
	if j.isCheck {
		return &q.checks
	}
	return &q.orders
}

// put adds a job, or replaces that of the same service. A job of the same class keeps its place.
func (q *queue) put(sid string, j job) {
	old, isQueued := q.jobs[sid]
	q.jobs[sid] = j
	if isQueued && old.isCheck == j.isCheck {
		return
	}
	if isQueued {
		*q.lineOf(old) = slices.DeleteFunc(*q.lineOf(old), func(other string) bool { return other == sid })
	}
	*q.lineOf(j) = append(*q.lineOf(j), sid)
}

// take removes the next job whose service is not busy.
func (q *queue) take(busy map[string]bool) (sid string, j job, found bool) {
	lines := []*[]string{&q.orders, &q.checks}
	if q.ordersInARow >= ordersPerCheck {
		slices.Reverse(lines)
	}
	for _, line := range lines {
		i := slices.IndexFunc(*line, func(sid string) bool { return !busy[sid] })
		if i < 0 {
			continue
		}
		sid, j = (*line)[i], q.jobs[(*line)[i]]
		copy((*line)[1:], (*line)[:i]) // only busy services are ahead of it, so this moves few
		*line = (*line)[1:]
		delete(q.jobs, sid)
		if q.ordersInARow++; j.isCheck {
			q.ordersInARow = 0
		}
		return sid, j, true
	}
	return "", job{}, false
}

// takeAll empties the queue.
func (q *queue) takeAll() map[string]job {
	all := q.jobs
	*q = queue{jobs: map[string]job{}}
	return all
}

func (q *queue) isEmpty() bool { return len(q.jobs) == 0 }
