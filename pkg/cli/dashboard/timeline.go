package dashboard

import (
	"cmp"
	"slices"
	"strconv"
	"time"

	"github.com/hyperdapr/dapr/pkg/cli/client/workflows"
	"github.com/hyperdapr/dapr/pkg/protocol/workflowapi"
)

// minFanOut is the number of concurrent tasks with the same name from which they share a row.
const minFanOut = 5

// step is a row of the timeline.
type step struct {
	*workflows.Step
	Icon, Tone, Label string
	Took              time.Duration
	// Bars has the attempts and the pauses between them, above a line through all of them. A moment has none.
	Bars  []stretch
	Whole stretch
	// FanOut is nil unless the row stands for many tasks, of which Step is the first. Member marks such a task.
	FanOut *fanOut
	Member bool
	// Queue describes the wait of an activity that has not started, or of a fan-out's first such task. It may be nil.
	Queue *workflowapi.Wait
	// Retry is the attempt of an activity that the sidecar repeats, or nil. The history has only its last result.
	Retry *workflowapi.Attempt
	// Chosen opens the row.
	Chosen bool
}

// fanOut is the progress of concurrent tasks.
type fanOut struct {
	// ID is the event ID of the first task.
	ID                                 string
	Total, Completed, Failed, Retrying int
	// Expanded says that rows for tasks follow.
	Expanded bool
}

// IsTask reports whether a rerun can start from the step.
func (s step) IsTask() bool { return len(s.Bars) > 0 }

// Fault returns the latest failure of the step that the history has, or nil.
func (s step) Fault() *workflows.Fault {
	for _, a := range slices.Backward(s.Attempts) {
		if a.Failed {
			return &workflows.Fault{Type: a.ErrorType, Message: a.Error, Stack: a.StackTrace}
		}
	}
	return nil
}

// groupSteps puts each activity or child into the group of those with its name that still ran when it began.
func groupSteps(steps []*workflows.Step, now time.Time) (groups [][]*workflows.Step) {
	type group struct {
		steps []*workflows.Step
		end   time.Time
	}
	latest, of := map[[3]string]*group{}, map[*workflows.Step]*group{}
	for _, s := range steps {
		if s.Kind != workflows.ActivityStep && s.Kind != workflows.ChildStep {
			continue
		}
		key := [3]string{s.Kind, s.Name, s.AppID}
		g := latest[key]
		if g == nil || !s.Attempts[0].Begin.Before(g.end) {
			g = new(group)
			latest[key] = g
		}
		g.steps, of[s] = append(g.steps, s), g
		if end := cmp.Or(s.Last().End, now.Add(time.Nanosecond)); end.After(g.end) {
			g.end = end
		}
	}
	for _, s := range steps {
		switch g := of[s]; {
		case g == nil || len(g.steps) < minFanOut:
			groups = append(groups, []*workflows.Step{s})
		case g.steps[0] == s:
			groups = append(groups, g.steps)
		}
	}
	return groups
}

// timeline returns the rows, and the index of the one that the page must show. The fan-out with the ID expanded is
// followed by its tasks, or with onlyFailed by the failed ones, of which the first is open.
func (w workflowCourse) timeline(steps []*workflows.Step, expanded string, onlyFailed bool) (rows []step, chosen int) {
	for _, group := range groupSteps(steps, w.Axis.End) {
		members := make([]step, len(group))
		for i, s := range group {
			members[i] = w.row(s)
			members[i].Member = len(group) > 1
		}
		if len(members) == 1 {
			rows = append(rows, members[0])
			continue
		}
		row := w.fanOutRow(members)
		if rows = append(rows, row); row.FanOut.ID != expanded {
			continue
		}
		row.FanOut.Expanded, chosen = true, len(rows)-1
		if onlyFailed {
			if members = slices.DeleteFunc(members, func(s step) bool { return !s.Last().Failed && s.Retry == nil }); len(members) > 0 {
				members[0].Chosen, chosen = true, len(rows)
			}
		}
		rows = append(rows, members...)
	}
	return rows, chosen
}

func (w workflowCourse) fanOutRow(members []step) step {
	first := members[0]
	f := &fanOut{ID: strconv.Itoa(int(first.Attempts[0].EventID)), Total: len(members)}
	var all axis
	for _, m := range members {
		all.cover(m.Attempts[0].Begin)
		all.cover(m.Attempts[0].Begin.Add(m.Took))
		switch last := m.Last(); {
		case w.retries(last), m.Retry != nil && m.Retry.Number > 0:
			f.Retrying++
		case last.Failed, m.Retry != nil:
			f.Failed++
		case !last.End.IsZero():
			f.Completed++
		}
	}
	row := step{Step: first.Step, Icon: first.Icon, Tone: "ok", Took: all.Length(), FanOut: f}
	if i := slices.IndexFunc(members, func(m step) bool { return m.Queue != nil }); i >= 0 {
		row.Queue = members[i].Queue
	}
	open := f.Completed+f.Failed < f.Total
	switch {
	case f.Failed > 0:
		row.Tone = "bad"
	case open && w.Ended():
		row.Tone = "idle"
	case open:
		row.Tone = "info"
	}
	if row.Whole = w.Axis.stretch(all.Begin, all.End, row.Tone); open {
		row.Whole.Class += " unfinished"
	}
	return row
}

// retries reports whether the instance waits to repeat the last attempt of a task.
func (w workflowCourse) retries(last *workflows.Attempt) bool {
	return !last.RetryAt.IsZero() && !w.Ended()
}

func (w workflowCourse) row(s *workflows.Step) step {
	begin, end := s.Attempts[0].Begin, cmp.Or(s.Last().End, w.Axis.End)
	if w.retries(s.Last()) {
		end = w.Axis.End
	}
	row := step{Step: s, Took: max(end.Sub(begin), 0), Whole: w.Axis.stretch(begin, end, "")}
	switch s.Kind {
	case workflows.EventStep:
		row.Icon, row.Tone, row.Label = "events", "hue1", "Received"
		return row
	case workflows.SentStep:
		row.Icon, row.Tone, row.Label = "events", "hue1", "Sent"
		return row
	case workflows.DetachedStep:
		row.Icon, row.Tone, row.Label = "workflows", "hue1", "Detached"
		return row
	case workflows.ControlStep:
		row.Icon, row.Tone = "info", "warn"
		return row
	}
	row.Icon = map[string]string{workflows.ActivityStep: "play", workflows.ChildStep: "workflows", workflows.TimerStep: "clock"}[s.Kind]
	for _, a := range s.Attempts {
		row.Tone, row.Label = w.outcomeOf(s, a)
		class := row.Tone
		if a.End.IsZero() {
			class += " unfinished"
		}
		row.Bars = append(row.Bars, w.Axis.stretch(a.Begin, cmp.Or(a.End, w.Axis.End), class))
		if !a.RetryAt.IsZero() {
			row.Bars = append(row.Bars, w.Axis.stretch(a.End, a.RetryAt, "warn pause"))
		}
	}
	if w.retries(s.Last()) {
		row.Tone, row.Label = "warn", "Retrying"
	}
	if last := s.Last(); s.Kind == workflows.ActivityStep && last.End.IsZero() && !w.Ended() {
		w.addWait(&row, last.EventID)
	}
	return row
}

// addWait adds what only the sidecar knows of an activity that has no result in the history.
func (w workflowCourse) addWait(row *step, eventID int32) {
	i := slices.IndexFunc(w.Waits, func(one wait) bool { return one.EventID != nil && *one.EventID == eventID })
	if i >= 0 && !w.Waits[i].Attempt.LastFailed.IsZero() {
		row.Retry = &w.Waits[i].Attempt
	}
	switch {
	case i < 0 && w.MoreWaits > 0: // the sidecar has not said whether it runs
		row.Label = "Scheduled"
	case i < 0 && w.StalledByError(): // its result waits in the inbox
		row.Tone, row.Label = "warn", "Stalled"
	case i >= 0 && w.Waits[i].Attempt.Postponed:
		row.Tone, row.Label = "warn", "Held"
	case row.Retry != nil && row.Retry.Number == 0:
		row.Tone, row.Label = "bad", "Failed"
		row.Took = max(row.Retry.LastFailed.Sub(row.Attempts[0].Begin), 0)
		row.Bars[len(row.Bars)-1] = w.Axis.stretch(row.Last().Begin, row.Retry.LastFailed, row.Tone)
		return
	case i >= 0 && !w.Waits[i].Queued.IsZero():
		row.Tone, row.Label, row.Queue = "warn", "Queued", &w.Waits[i].Wait
	case row.Retry != nil:
		row.Tone, row.Label = "warn", "Retrying"
	}
	row.Bars[len(row.Bars)-1].Class = row.Tone + " unfinished"
}

func (w workflowCourse) outcomeOf(s *workflows.Step, a *workflows.Attempt) (tone, label string) {
	switch timer := s.Kind == workflows.TimerStep; {
	case a.Failed:
		return "bad", "Failed"
	case a.Cancelled: // the event of the wait has canceled its timeout
		return "ok", "Received"
	case a.Lost || a.End.IsZero() && w.Ended():
		return "idle", "Not awaited"
	case a.End.IsZero() && timer:
		return "warn", "Waiting"
	case a.End.IsZero():
		return "info", "Running"
	case timer:
		return "warn", "Fired"
	}
	return "ok", "Completed"
}
