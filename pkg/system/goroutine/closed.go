package goroutine

// IsClosed reports whether c is closed, and never blocks. It is for a channel on which nothing is sent. A nil channel
// is not closed.
func IsClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}
