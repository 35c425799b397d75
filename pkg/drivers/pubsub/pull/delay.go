package pull

import (
	"cmp"
	"container/heap"
	"context"
	"sync"
	"time"

	"github.com/hyperdapr/dapr/pkg/system/goroutine"
)

// This file has a queue whose values become available after a pause.

// DelayQueue keeps values until they are due. Any goroutine may add values, and one takes them.
type DelayQueue[T any] struct {
	added chan struct{} // wakes Next

	mu    sync.Mutex
	items items[T]
	count uint64 // of all values so far
}

type item[T any] struct {
	value  T
	due    time.Time
	number uint64
}

// NewDelayQueue returns an empty queue.
func NewDelayQueue[T any]() *DelayQueue[T] { return &DelayQueue[T]{added: make(chan struct{}, 1)} }

// Add adds a value. Values that are due at the same time keep their order.
func (q *DelayQueue[T]) Add(value T, pause time.Duration) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.count++
	heap.Push(&q.items, item[T]{value, time.Now().Add(pause), q.count})
	goroutine.Wake(q.added)
}

// Len returns the number of values.
func (q *DelayQueue[T]) Len() int {
	q.mu.Lock()
	defer q.mu.Unlock()
	return len(q.items)
}

// Peek returns the value that is due first, without removing it. ok is false if there is none.
func (q *DelayQueue[T]) Peek() (value T, ok bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.items) == 0 {
		return value, false
	}
	return q.items[0].value, true
}

// Next waits until a value is due, and removes it. ok is false if ctx has ended.
func (q *DelayQueue[T]) Next(ctx context.Context) (value T, ok bool) {
	for ctx.Err() == nil {
		var due <-chan time.Time
		q.mu.Lock()
		if len(q.items) > 0 {
			wait := time.Until(q.items[0].due)
			if wait <= 0 {
				value = heap.Pop(&q.items).(item[T]).value
				q.mu.Unlock()
				return value, true
			}
			due = time.After(wait)
		}
		q.mu.Unlock()
		select {
		case <-due:
		case <-q.added:
		case <-ctx.Done():
		}
	}
	return value, false
}

// items implements heap.Interface.
type items[T any] []item[T]

func (s *items[T]) Len() int { return len(*s) }

func (s *items[T]) Less(i, j int) bool {
	a, b := &(*s)[i], &(*s)[j]
	return cmp.Or(a.due.Compare(b.due), cmp.Compare(a.number, b.number)) < 0
}

func (s *items[T]) Swap(i, j int) { (*s)[i], (*s)[j] = (*s)[j], (*s)[i] }

func (s *items[T]) Push(x any) { *s = append(*s, x.(item[T])) }

func (s *items[T]) Pop() any {
	last := len(*s) - 1
	x := (*s)[last]
	(*s)[last] = item[T]{}
	*s = (*s)[:last]
	return x
}
