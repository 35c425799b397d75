package pubsub

import "sync"

// keyedQueues processes events with the same key one after the other, and others at the same time.
type keyedQueues struct {
	running *sync.WaitGroup

	mu sync.Mutex
	// waiting has the next events by key. There is an entry while an event with the key is
	// processed.
	waiting map[string][]func()
}

// add returns before the event has been processed.
func (l *keyedQueues) add(key string, process func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if waiting, busy := l.waiting[key]; busy {
		l.waiting[key] = append(waiting, process)
		return
	}
	l.waiting[key] = nil
	l.running.Go(func() {
		for ; process != nil; process = l.next(key) {
			process()
		}
	})
}

// next returns the next event with the key, or nil.
func (l *keyedQueues) next(key string) func() {
	l.mu.Lock()
	defer l.mu.Unlock()
	waiting := l.waiting[key]
	if len(waiting) == 0 {
		delete(l.waiting, key)
		return nil
	}
	l.waiting[key] = waiting[1:]
	return waiting[0]
}
