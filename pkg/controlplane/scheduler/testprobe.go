package scheduler

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/hyperdapr/dapr/pkg/protocol/delayedevent"
	"github.com/hyperdapr/dapr/pkg/protocol/reservedactor"
	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
	"github.com/hyperdapr/dapr/pkg/protocol/testapi"
	"github.com/hyperdapr/dapr/pkg/system/goroutine"
	"github.com/hyperdapr/dapr/pkg/text/schedule"
)

// Probe implements testapi.Prober.
func (s *Scheduler) Probe(ctx context.Context, p testapi.Probe, status *testapi.Status) {
	if p.OnlyWaiters {
		return
	}
	e, err := s.serving(ctx)
	if err != nil {
		status.Add(testapi.Running, "the scheduler starts or stops")
		return
	}
	testapi.ProbeRates(&e.permits, status)
	if time.Since(time.Unix(0, e.permitsResume.Load())) < testapi.RateHandOver {
		status.Add(testapi.Workflow, "work with a limit waits for the scheduler, which has just started")
	}
	e.fireDue()
	goroutine.Wake(e.hasEarlierJob) // its timer does not notice that the virtual clock was advanced
	e.mu.Lock()
	defer e.mu.Unlock()
	status.Count += e.lastFiring
	for _, r := range e.routes {
		r.probe(status)
	}
	postponed := make(map[*entry]time.Time) // the heap must not change during the loop
	for job := range e.future.all {
		if job.recoversSidecar() { // it repeats for a few seconds after the work is done, so nothing waits or stops for it
			continue
		}
		if key, ok := job.ofInstance(); ok {
			if strings.HasPrefix(key.Name, reservedactor.RecoveryPrefix) { // it repeats every few seconds, so advancing the clock does not stop for it
				status.Add(testapi.Waiting, fmt.Sprintf("the workflow instance %s has unfinished work", key.ActorID))
				continue
			}
			status.Timers++
			status.TimerDue(job.due.time())
		}
		if e.passOverRetries(job, status) {
			continue
		}
		if status.Due(job.due.time()); !p.Until.IsZero() {
			e.forecast(job, p, status, func(to time.Time) { postponed[job] = to })
		}
	}
	for job, to := range postponed {
		r := e.future.remove(job)
		job.planned, job.due = instantOf(to), instantOf(to)
		job.attempts, job.unhandled = 0, 0
		e.future.add(r, job)
		e.markUnstored(job.key)
	}
}

func (r *route) probe(status *testapi.Status) {
	kind := testapi.Running
	if isOfWorkflows(r.actorType) {
		kind = testapi.Workflow
	}
	for _, m := range r.members {
		for _, f := range m.stream.unanswered {
			if f.member == m {
				status.Add(kind, f.job.describe()+" runs")
			}
		}
	}
	why := " waits for its turn"
	if len(r.members) == 0 {
		why = " is due, but no app receives it"
	}
	if job := r.ready.first(); job != nil { // one that a limit holds back waits for a running one
		status.Add(kind, job.describe()+why)
	}
}

// hopelessFailures is the number of failures after which the clock of a test no longer stops for each retry of a firing.
const hopelessFailures = 100

// passOverRetries reports whether a job is retried without end, and notes only the last retries before its next firing. For
// example, a test advances by a week, and has no handler for a job. Its 60,000 retries would take half an hour.
func (e *engine) passOverRetries(job *entry, status *testapi.Status) bool {
	if job.failures() < hopelessFailures {
		return false
	}
	if job.unhandled == 0 && job.definition().hasPolicy() {
		return false
	}
	plan, isValid := e.planOf(job)
	if !isValid {
		return false
	}
	next, repeats := plan.Next(job.planned.time(), job.count+1)
	if !repeats {
		return true
	}
	lastRetries := next.Add(-time.Minute)
	if !lastRetries.After(job.due.time()) {
		return false
	}
	status.Due(lastRetries)
	return true
}

// planOf returns false for a job that will not fire again.
func (e *engine) planOf(job *entry) (schedule.Plan, bool) {
	d := job.definition()
	s, err := e.schedule(d.schedule)
	return schedule.Plan{Expiry: d.expiry.time(), Repeats: d.repeats, Schedule: s}, err == nil && !d.expired(job.planned)
}

func (e *engine) forecast(job *entry, p testapi.Probe, status *testapi.Status, postpone func(to time.Time)) {
	plan, isValid := e.planOf(job)
	if !isValid {
		return
	}
	status.Plan(p, testapi.Series{
		Name: job.describe, First: job.due.time(), Postpone: postpone,
		Next:  func(previous time.Time, done uint32) (time.Time, bool) { return plan.Next(previous, job.count+done) },
		After: func(t time.Time) (time.Time, bool) { return plan.NextAfter(job.planned.time(), t, job.count) },
	})
}

// ofInstance reports whether the job is a timer, the start or the recovery reminder of a workflow instance.
func (e *entry) ofInstance() (schedulerapi.Key, bool) {
	if !strings.Contains(e.key, reservedactor.Prefix) { // much quicker than parsing
		return schedulerapi.Key{}, false
	}
	key, _ := schedulerapi.ParseKey(e.key) // it was checked before the job was added
	return key, reservedactor.IsKind(key.ActorType, reservedactor.Workflow)
}

// recoversSidecar reports whether the job is a recovery reminder for all workflow instances of a sidecar.
func (e *entry) recoversSidecar() bool {
	if !strings.Contains(e.key, reservedactor.RecoveryPrefix) { // much quicker than parsing
		return false
	}
	key, _ := schedulerapi.ParseKey(e.key) // it was checked before the job was added
	return isSweeper(key) && strings.HasPrefix(key.Name, reservedactor.RecoveryPrefix)
}

func isSweeper(key schedulerapi.Key) bool {
	return reservedactor.IsKind(key.ActorType, reservedactor.Sweeper)
}

func (e *entry) describe() string {
	switch key, _ := schedulerapi.ParseKey(e.key); { // it was checked before the job was added
	case key.ActorType == "":
		return fmt.Sprintf("the job %s of app %s", key.Name, key.AppID)
	case delayedevent.Is(key):
		pubsub, topic := delayedevent.TopicOf(key.ActorID)
		return fmt.Sprintf("the delayed event %s of app %s for the topic %s of %s", key.Name, e.definition().appID, topic, pubsub)
	case isSweeper(key):
		return "the recovery or retention of workflows"
	case reservedactor.Is(key.ActorType):
		return "a timer of the workflow instance " + key.ActorID
	default:
		return fmt.Sprintf("the reminder %s of the actor %s/%s", key.Name, key.ActorType, key.ActorID)
	}
}
