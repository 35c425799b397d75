// Package goroutine has the primitives that the standard library lacks for goroutines: waking one and looking at a channel
// without blocking, growing the stack of a new one, and a mutex that may be held during a slow call.
package goroutine

// Wake wakes a goroutine that receives from c, and never blocks. With a buffer of one, the notification stays pending
// until the next receive, and further ones are dropped. Without a buffer, it reaches only a goroutine that is waiting.
func Wake(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}
