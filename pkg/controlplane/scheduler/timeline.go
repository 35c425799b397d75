package scheduler

import "container/heap"

// A timeline has the jobs that are not due yet. Each route keeps its own in a queue, so that an app's next due time
// costs no search. The timeline is a heap of those routes, with the one whose job is due first on top.
type timeline struct{ routes []*route }

func (t *timeline) first() *entry {
	if len(t.routes) == 0 {
		return nil
	}
	return t.routes[0].future.first()
}

func (t *timeline) add(r *route, job *entry) {
	r.future.add(job)
	if r.future.Len() == 1 {
		heap.Push(t, r)
	} else if job.index == 0 {
		heap.Fix(t, r.index)
	}
}

// remove returns the job's route.
func (t *timeline) remove(job *entry) *route {
	r, wasFirst := job.in.route, job.index == 0
	if r.future.Len() == 1 {
		heap.Remove(t, r.index)
		r.future.remove(job)
		return r
	}
	r.future.remove(job)
	if wasFirst {
		heap.Fix(t, r.index)
	}
	return r
}

// all yields the jobs in no order. The timeline must not change meanwhile.
func (t *timeline) all(yield func(*entry) bool) {
	for _, r := range t.routes {
		for _, job := range r.future.entries {
			if !yield(job) {
				return
			}
		}
	}
}

func (t *timeline) Len() int { return len(t.routes) }

func (t *timeline) Less(i, j int) bool {
	return t.routes[i].future.first().due < t.routes[j].future.first().due
}

func (t *timeline) Swap(i, j int) {
	t.routes[i], t.routes[j] = t.routes[j], t.routes[i]
	t.routes[i].index, t.routes[j].index = i, j
}

func (t *timeline) Push(x any) {
	r := x.(*route)
	r.index = len(t.routes)
	t.routes = append(t.routes, r)
}

func (t *timeline) Pop() any {
	last := len(t.routes) - 1
	r := t.routes[last]
	t.routes[last], t.routes = nil, t.routes[:last]
	return r
}
