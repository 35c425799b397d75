package activity

import "slices"

// setSuspended implements Runner.SetSuspended.
func (d *dispatcher) setSuspended(instanceID string, suspended bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if g := d.instances[instanceID]; g != nil && d.life.Err() == nil {
		d.suspendGroup(g, suspended)
	}
}

// suspendGroup begins or ends the suspension of an instance. The caller holds mu.
func (d *dispatcher) suspendGroup(g *group, suspended bool) {
	if g.suspended == suspended {
		return
	}
	for _, s := range g.held {
		d.countWaiting(s, -1)
	}
	g.suspended = suspended
	for _, s := range g.held {
		d.countWaiting(s, 1)
		s.since = d.o.Clock.Now()
	}
	if !suspended {
		slices.SortFunc(g.held, func(a, b *start) int { return a.compare(b.key(d.o.AppID)) })
		d.activateHeld(g)
		return
	}
	for _, s := range g.starts {
		s.unpark()
		if s.lane != nil {
			d.takeOut(s)
			d.hold(s)
		} else if s.hasGoroutine() && !s.tries.sent.IsZero() {
			d.withdraw(s)
		}
	}
}

// mustNotStart reports whether the current attempt at a task may only go on if a worker has it. The next owner may not
// know the tasks of an ended execution, so a move does not stop those. The caller holds mu.
func (s *start) mustNotStart() bool {
	hasFailed := s.end != nil && s.end.withdraws
	hasMoved := s.released && s.end == nil
	return s.group.suspended || s.settled || hasFailed || hasMoved
}

// mayWaitAtReplica reports whether the current attempt at a task was sent, and has no result yet. The caller holds mu.
func (s *start) mayWaitAtReplica() bool {
	return s.hasGoroutine() && !s.tries.sent.IsZero() && !s.tries.hasResult
}

// withdraw makes the current attempt at a task end with errNoSlot, unless a worker has the task. It does not cancel the
// attempt's call, which could lose a result that is on its way. The caller holds mu.
func (d *dispatcher) withdraw(s *start) {
	if d.life.Err() != nil {
		return
	}
	k, t := s.key(d.o.AppID), s.tries
	sent := t.sent
	actor, _ := d.actorOf(s.task) // the attempt has checked the actor
	to := d.replicaAt(t.replica, actor.Type)
	// The request can overtake the task, so it is repeated until the replica knows the task.
	done := func() bool {
		d.mu.Lock()
		obsolete := t.cancel == nil || !s.mustNotStart() || !t.sent.Equal(sent)
		d.mu.Unlock()
		return obsolete || to.withdraw(d.life, k)
	}
	d.working.Go(func() {
		pauses := newPauses()
		for tries := 1; !done() && pauses.Wait(d.life) == nil; tries++ {
			if tries == warnAfter {
				d.o.Log.Warn("an activity may start although its instance is suspended, has ended or has moved, because the replica that it was sent to does not confirm its withdrawal",
					"app", k.appID, "instance", k.instanceID, "task", k.taskID)
			}
		}
	})
}
