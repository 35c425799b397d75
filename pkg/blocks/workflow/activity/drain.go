package activity

// drain implements Runner.Drain. The suspension withdraws the tasks that wait at a replica, and lets an attempt only join
// a run that has begun.
func (d *dispatcher) drain(instanceID string, done func()) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.life.Err() != nil {
		return
	}
	g := d.instances[instanceID]
	if g == nil {
		d.working.Go(done)
		return
	}
	d.suspendGroup(g, true)
	// A termination is meant to drop activities, so that needs no warning.
	end := &ending{logged: true, drained: done, left: len(g.starts)}
	for _, s := range g.starts {
		s.end = end
	}
	d.prune(g, false)
}

// countDrained runs when a start is given up. The caller holds mu.
func (d *dispatcher) countDrained(s *start) {
	if s.end == nil || s.end.drained == nil {
		return
	}
	s.end.left--
	if s.end.left == 0 && d.life.Err() == nil {
		d.working.Go(s.end.drained)
	}
}
