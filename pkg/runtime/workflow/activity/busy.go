package activity

// Busy reports whether this sidecar runs an activity, or has a result that its instance may not have yet.
func (r *Runner) Busy() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.runs) > 0
}
