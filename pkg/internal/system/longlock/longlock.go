// Package longlock has a mutex that may be held during a call that waits, such as one over the network.
//
// Virtual time, as in package synctest, stands still while a goroutine waits for a sync.Mutex. If the holder waits for
// a timer, neither goes on. A wait for a channel does not stop the time.
package longlock

import "sync"

// Mutex is a sync.Locker. The zero value is unlocked.
type Mutex struct {
	once sync.Once
	held chan struct{}
}

// Lock blocks until the mutex is free.
func (m *Mutex) Lock() {
	m.once.Do(func() { m.held = make(chan struct{}, 1) })
	m.held <- struct{}{}
}

// Unlock frees a mutex that is locked.
func (m *Mutex) Unlock() { <-m.held }
