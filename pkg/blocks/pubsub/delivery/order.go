package delivery

import "sync"

// keyedQueues processes events with the same key one after the other, and others at the same time.
type keyedQueues struct {
	running *sync.WaitGroup

	mu sync.Mutex
	// waiting has the queued events of each key. A key is in the map, even with an empty queue, while a goroutine
	// processes its events.
	waiting map[string][]func()
}

// add runs process after the earlier events with the key, in another goroutine. add does not block.
func (q *keyedQueues) add(key string, process func()) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if waiting, busy := q.waiting[key]; busy {
		q.waiting[key] = append(waiting, process)
		return
	}
	q.waiting[key] = nil
	q.running.Go(func() {
		for process != nil {
			process()
			process = q.next(key)
		}
	})
}

// next removes and returns the next event with the key, or nil.
func (q *keyedQueues) next(key string) func() {
	q.mu.Lock()
	defer q.mu.Unlock()
	waiting := q.waiting[key]
	if len(waiting) == 0 {
		delete(q.waiting, key)
		return nil
	}
	q.waiting[key] = waiting[1:]
	first := waiting[0]
	waiting[0] = nil // The array would keep the event in memory.
	return first
}
