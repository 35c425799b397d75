package goroutine

import "sync"

// LongMutex is a sync.Locker that may be held during a call that waits, such as one over the network. The zero value is
// unlocked.
//
// Virtual time, as in package synctest, stands still while a goroutine waits for a sync.Mutex. If the holder waits for
// a timer, neither goes on. A wait for a channel does not stop the time.
type LongMutex struct {
	once sync.Once
	held chan struct{}
}

// Lock blocks until the mutex is free.
func (m *LongMutex) Lock() {
	m.once.Do(func() { m.held = make(chan struct{}, 1) })
	m.held <- struct{}{}
}

// Unlock frees a mutex that is locked.
func (m *LongMutex) Unlock() { <-m.held }
