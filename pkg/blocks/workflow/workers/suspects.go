package workers

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/hyperdapr/dapr/pkg/system/backoff"
)

// A worker that crashes does not say which of its items was the cause. So the Pool counts how often each task has lost
// its worker, and a task that keeps doing so becomes a suspect. A suspect is refused during a growing pause, in which the
// other tasks can finish. It then runs with at most half as many suspects as last time, which singles out the cause in a
// few rounds. Its caller repeats it meanwhile, so it holds no slot. Any response clears a task.
//
// A suspect that has run for much longer than it had at the crashes is probably healthy, and lets the next ones begin. It
// stays a suspect, because it may crash its worker later. It must then run for longer to count as healthy again.

const (
	// A task is suspected of crashing its worker once suspectAfter workers have disconnected while running it. A
	// rolling update alone may cause two disconnections.
	suspectAfter = 3
	// The pause of a suspect doubles from firstCrashPause to longestCrashPause.
	firstCrashPause, longestCrashPause = 2 * time.Second, 5 * time.Minute
	// A suspect counts as healthy when it has run twice as long as at its crashes, and healthyMargin more.
	healthyMargin = 5 * time.Second
	// maxSeparation limits how long a suspect waits for other ones, which may hang.
	maxSeparation = time.Hour
	// A task that nobody has asked for is reported for reportLost, and forgotten after forgetLost. It may have
	// ended on another replica, or by a termination.
	reportLost, forgetLost = 5 * time.Minute, time.Hour
	// maxLost limits the tasks that are remembered, and maxNamed those in a line of the log.
	maxLost, maxNamed = 10_000, 5
)

// task is what the items of all attempts at a turn or an activity have in common.
type task struct {
	address
	name string
}

func (it *item) asTask() task {
	return task{address{instance: it.instance, turn: it.turn, task: it.taskID}, it.name}
}

func (t task) String() string {
	kind := "the activity"
	if t.turn {
		kind = "a turn of the workflow"
	}
	return fmt.Sprintf("%s %.200s (instance %.200s)", kind, t.name, t.instance)
}

// losses describe the attempts at a task that have ended with the disconnection of their worker.
type losses struct {
	count       int
	first, last time.Time
	// asked is when the task was last lost or refused.
	asked time.Time

	pauses backoff.Doubling
	pause  time.Duration
	// among is how many suspects its last worker had, including this one. The healthy ones count only for each other.
	// It is 0 unless the task is a suspect.
	among int
	// lasted is the longest that the task had been running when a worker disconnected. Only the disconnection that made
	// the task a suspect, and later ones, count.
	lasted time.Duration
	// harmful says that the task has crashed a worker that was also running a suspect which seemed healthy. From then
	// on, the task's retries also wait for the suspects that seem healthy, so that those can finish.
	harmful bool
}

// group returns how many suspects may run together with a suspect, including itself.
func (l *losses) group() int { return max(l.among/2, 1) }

func (l *losses) describe(t task) string {
	if l.among > 1 {
		return fmt.Sprintf("%s was running each of the %d times that its worker disconnected, and so were other tasks", t, l.count)
	}
	return fmt.Sprintf("%s was running each of the %d times that its worker disconnected, and probably crashes it", t, l.count)
}

// suspects has the tasks whose worker disconnected while running them. The counts are only in memory, so they survive a
// restart of the app's container, but not of the sidecar. Pool.mu protects the fields.
type suspects struct {
	lost map[task]*losses
	// running has the suspects that workers have.
	running map[task]*item
}

// healthy reports whether a suspect is running, and has outlived the time at which its workers crashed.
func (s *suspects) healthy(t task, now time.Time) bool {
	it := s.running[t]
	return it != nil && now.Sub(it.began()) > 2*s.lost[t].lasted+healthyMargin
}

// pausedError says that a suspect was not sent.
type pausedError struct{ text string }

func (e pausedError) Error() string { return e.text }

func (pausedError) Unwrap() error { return ErrNoWorker }

// admit returns an error if a task must not be sent yet. connected is since when the sidecar has had a worker. The time
// before that is no part of a pause, because no other task could use it.
func (s *suspects) admit(it *item, now, connected time.Time) error {
	t := it.asTask()
	l := s.lost[t]
	if l == nil || l.among == 0 {
		return nil
	}
	l.asked = now
	due := slices.MaxFunc([]time.Time{l.last, connected}, time.Time.Compare).Add(l.pause)
	if now.Before(due) {
		return pausedError{fmt.Sprintf("%s: its next attempt is at %s", l.describe(t), due.UTC().Format(time.RFC3339))}
	}
	group, others := l.group(), 0
	for other := range s.running {
		if l.harmful || !s.healthy(other, now) {
			group = min(group, s.lost[other].group())
			others++
		}
	}
	if others >= group && now.Sub(due) < maxSeparation {
		return pausedError{l.describe(t) + ": its next attempt waits for the end of other such tasks"}
	}
	s.running[t] = it
	return nil
}

// forget clears a task.
func (s *suspects) forget(t task) {
	delete(s.lost, t)
	delete(s.running, t)
}

// noteLoss counts the disconnection of a worker for each of its tasks, and returns the suspects among them.
func (s *suspects) noteLoss(items []*item, now time.Time) (found []task) {
	var likely []task // the suspects that are not healthy, or else all
	for _, it := range items {
		t := it.asTask()
		healthy := s.healthy(t, now)
		delete(s.running, t)
		l := s.lost[t]
		if l == nil && len(s.lost) >= maxLost {
			continue
		}
		if l == nil {
			l = &losses{first: now, pauses: backoff.Doubling{First: firstCrashPause, Longest: longestCrashPause, Jitter: true}}
			s.lost[t] = l
		}
		l.count++
		l.last = now
		l.asked = now
		if l.count < suspectAfter {
			continue
		}
		l.lasted = max(l.lasted, now.Sub(it.since))
		found = append(found, t)
		if !healthy {
			likely = append(likely, t)
		}
	}
	for _, t := range found {
		s.lost[t].among = len(found)
		s.lost[t].pause = 0
	}
	if len(likely) == 0 {
		likely = found
	}
	for _, t := range likely {
		l := s.lost[t]
		l.among = len(likely)
		l.pause = l.pauses.Next()
		l.harmful = l.harmful || len(likely) == 1 && len(found) > 1
	}
	maps.DeleteFunc(s.lost, func(t task, _ *losses) bool { return s.unasked(t, now) > forgetLost })
	return found
}

// unasked returns for how long a remembered task has been neither running nor waiting here.
func (s *suspects) unasked(t task, now time.Time) time.Duration {
	if _, ok := s.running[t]; ok {
		return 0
	}
	return now.Sub(s.lost[t].asked)
}

// nameTasks lists some tasks for the log.
func nameTasks(tasks []task) string {
	var names []string
	for _, t := range tasks[:min(len(tasks), maxNamed)] {
		names = append(names, t.String())
	}
	if len(tasks) > maxNamed {
		names = append(names, fmt.Sprintf("and %d more", len(tasks)-maxNamed))
	}
	return strings.Join(names, ", ")
}

// logLoss names the tasks of a worker that has disconnected. The first line is all that remains if the sidecar ends
// with its app.
func (p *Pool) logLoss(unanswered, suspected []task) {
	if len(unanswered) == 0 {
		p.o.Log.Info("work item stream closed", "unanswered", 0)
		return
	}
	p.o.Log.Info("work item stream closed", "unanswered", len(unanswered), "tasks", nameTasks(unanswered))
	if len(suspected) > 0 {
		p.o.Log.Warn("workers keep disconnecting while they run the same tasks, which are retried with growing pauses; "+CrashRemedy, "tasks", nameTasks(suspected))
	}
}

// CrashRemedy says what to do about a Crash.
const CrashRemedy = "look for the cause of the crash in the worker's log, such as a lack of memory, or terminate the instance"

// Crash describes a turn or an activity that probably crashes its workers.
type Crash struct {
	// Name identifies the workflow or the activity.
	InstanceID, Name string
	// TaskID is the number of the activity, unless this is a Turn.
	Turn   bool
	TaskID int32
	// Count is the number of workers that it has lost, Since the time of the first, and Last that of the last.
	Count       int
	Since, Last time.Time
	// Why is a sentence with the name and the count.
	Why string
}

// Crashes returns the tasks that were the only suspect when their worker last disconnected, the oldest first.
func (p *Pool) Crashes() (all []Crash) {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := p.o.Clock.Now()
	for t, l := range p.suspects.lost {
		if l.among == 1 && !p.suspects.healthy(t, now) && p.suspects.unasked(t, now) <= reportLost {
			all = append(all, Crash{InstanceID: t.instance, Name: t.name, Turn: t.turn, TaskID: t.task, Count: l.count, Since: l.first, Last: l.last, Why: l.describe(t)})
		}
	}
	slices.SortFunc(all, func(a, b Crash) int { return cmp.Or(a.Since.Compare(b.Since), cmp.Compare(a.Why, b.Why)) })
	return all
}
