// Package notify wakes a goroutine without waiting for it.
package notify

// Send wakes a goroutine that receives from c, and never blocks. With a buffer of one, the notification stays pending
// until the next receive, and further ones are dropped. Without a buffer, it reaches only a goroutine that is waiting.
func Send(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}
