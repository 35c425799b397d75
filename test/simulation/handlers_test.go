package simulation

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"
)

// The app's handlers, and the record of all that they have got.

var (
	misdelivered  = rule{1, "a handler has got another's work, or wrong data"}
	handledTwice  = rule{2, "a handler was called more often than the model says"}
	firedAfterEnd = rule{2, "a job, reminder or event was handled after its deletion, replacement or expiry"}
	handledLate   = rule{5, "a job, reminder or event was late without a fault"}
)

// task is the data of a job, a reminder, an event or a call. It tells the handler what to do.
type task struct {
	ID    string        `json:"id"`
	Takes time.Duration `json:"takes,omitempty"`
	// Failures is how many attempts fail before the first success.
	Failures int `json:"failures,omitempty"`
	// Verdict is the status in the response to an event that fails. Without it, the response is a 500.
	Verdict string `json:"verdict,omitempty"`
	// Appends makes an actor append the ID to its state.
	Appends bool `json:"appends,omitempty"`
	// Saves makes the handler save the ID as a key, and fail if that fails.
	Saves bool `json:"saves,omitempty"`
	// UsesDatabase makes the handler fail while the database of its app is down.
	UsesDatabase bool `json:"usesDatabase,omitempty"`
	// Next is a call that the handler makes and awaits.
	Next    *call  `json:"next,omitempty"`
	Padding string `json:"padding,omitempty"`
}

// endless is a number of failures that no task reaches.
const endless = 1_000_000

func (s *story) drawTask(id string) task {
	return task{ID: id, Takes: pick(s.dice, 0, 0, 1200*time.Millisecond), Failures: pick(s.dice, 0, 0, 0, 1, 2), Padding: s.padding()}
}

// destination is where a task must arrive.
type destination struct {
	app  *app
	path string
	// caller is the ID of the calling app, or empty if the task is no call.
	caller string
	data   string
}

// address says where a task must arrive. It comes before the request.
func (w *world) address(t task, to destination) {
	to.data = toJSON(t)
	w.mu.Lock()
	defer w.mu.Unlock()
	w.destinations[t.ID] = to
}

// attempt is one request that a handler has got.
type attempt struct {
	process *process
	// actor is NAMESPACE/TYPE/ID, or empty.
	actor string
	// The world's lock guards these. ended is zero while the handler runs.
	began, ended time.Time
	succeeded    bool
}

// handlerLog is what the handlers of all apps have seen. The world's lock guards it.
type handlerLog struct {
	destinations map[string]destination // by task
	handled      map[string][]*attempt  // by task, in the order in which they began
	turns        map[string][]*attempt  // by actor
	distantJobs  map[string]bool        // those that are never due
	lossyApps    map[*app][]time.Time   // see noteNow
	endpoints    []*pod                 // all that have started
}

func newHandlerLog() handlerLog {
	return handlerLog{
		destinations: map[string]destination{}, handled: map[string][]*attempt{}, turns: map[string][]*attempt{},
		distantJobs: map[string]bool{}, lossyApps: map[*app][]time.Time{},
	}
}

// attemptsAt returns copies of the attempts at a task.
func (w *world) attemptsAt(id string) (all []attempt) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, a := range w.handled[id] {
		all = append(all, *a)
	}
	return all
}

func hasSucceeded(a attempt) bool { return a.succeeded }

// mayLoseRequests reports whether a sidecar of the app may have counted a failure that no handler has seen, during a span.
func (w *world) mayLoseRequests(a *app, during span) bool {
	w.mu.Lock()
	closings := slices.Clone(w.lossyApps[a])
	w.mu.Unlock()
	return slices.ContainsFunc(closings, func(at time.Time) bool {
		closing := span{at, at}
		// A paused sidecar uses the closed connections when it resumes.
		return closing.overlaps(during) || w.anyOutage(func(o outage) bool {
			lasted := span{o.began, o.ended}
			return o.holdsMessages && lasted.overlaps(closing) && lasted.overlaps(during)
		})
	})
}

// countAttempt returns 1 for the first attempt at a task or an activity.
func (w *world) countAttempt(id string) int {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.attempts[id]++
	return w.attempts[id]
}

// process is one run of the app in a pod.
type process struct {
	pod     *pod
	stopped <-chan struct{}
	// memory has the state of the actors, by their paths. The world's lock guards it.
	memory map[string]activation
}

// hasEnded is true for a process whose goroutines only run on because nothing can stop them.
func (p *process) hasEnded() bool {
	select {
	case <-p.stopped:
		return true
	default:
		return p.pod.isDead()
	}
}

// handlers returns the routes of a new process of the app.
func (p *pod) handlers(stopped <-chan struct{}) http.Handler {
	process := &process{pod: p, stopped: stopped, memory: map[string]activation{}}
	mux := http.NewServeMux()
	mux.Handle("POST /job/{name}", process.handler(false))
	mux.Handle("POST /event/{kind}", process.handler(true))
	mux.Handle("POST /handle", process.handler(false))
	mux.Handle("PUT /actors/{type}/{id}/method/handle", process.handler(false))
	mux.Handle("PUT /actors/{type}/{id}/method/remind/{name}", process.handler(true))
	mux.HandleFunc("DELETE /actors/{type}/{id}", func(http.ResponseWriter, *http.Request) {})
	if p.app.world.settings.hasActors() {
		mux.HandleFunc("GET /dapr/config", func(w http.ResponseWriter, _ *http.Request) {
			_ = json.NewEncoder(w).Encode(map[string]any{"entities": []string{p.app.actorType()}, "drainOngoingCallTimeout": drainTimeout.String()})
		})
	}
	if !p.hasNewRoutes {
		return withoutNewRoutes(mux)
	}
	return mux
}

// handler runs the task in a request. Events and reminders have it in a field.
func (p *process) handler(inField bool) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		var body struct {
			task
			Data task `json:"data"`
		}
		text, err := io.ReadAll(r.Body)
		if err != nil || p.hasEnded() {
			w.WriteHeader(http.StatusInternalServerError)
			return
		}
		_ = json.Unmarshal(text, &body) // checkDestination reports a task that is damaged
		t := body.task
		if inField {
			t = body.Data
		}
		p.checkDestination(r, t)
		result, succeeded := p.run(r, t)
		p.pod.noteNow(&p.pod.used)
		switch {
		case succeeded:
			_, _ = io.WriteString(w, result)
		case t.Verdict != "":
			_ = json.NewEncoder(w).Encode(map[string]string{"status": t.Verdict})
		default:
			w.WriteHeader(http.StatusInternalServerError)
		}
	}
}

func (p *process) checkDestination(r *http.Request, t task) {
	w := p.pod.app.world
	w.mu.Lock()
	want := w.destinations[t.ID]
	w.mu.Unlock()
	got := destination{app: p.pod.app, path: r.URL.Path, data: toJSON(t)}
	if want.caller != "" {
		got.caller = r.Header.Get("Dapr-Caller-App-Id")
	}
	if got != want {
		w.violate(misdelivered, "%s has got %.200s at %s from %q, and not %.200s at %s from %q", p.pod.name, got.data, got.path, got.caller, want.data, want.path, want.caller)
	}
}

// run returns the task's ID, followed by the result of its call.
func (p *process) run(r *http.Request, t task) (result string, succeeded bool) {
	w := p.pod.app.world
	a := &attempt{process: p, began: time.Now()}
	if r.PathValue("type") != "" {
		a.actor = p.pod.app.namespace + "/" + r.PathValue("type") + "/" + r.PathValue("id")
	}
	w.note(p.pod.name, "begins %s", t.ID)
	w.mu.Lock()
	w.handled[t.ID] = append(w.handled[t.ID], a)
	succeeded = len(w.handled[t.ID]) > t.Failures
	w.mu.Unlock()
	if a.actor != "" {
		w.beginTurn(a)
	}

	result = t.ID
	if t.Appends {
		succeeded = p.appendToState(r, t) && succeeded
	} else {
		time.Sleep(t.Takes)
	}
	if t.Saves {
		status, _ := p.send(r, http.MethodPost, statePath, saveOf(t.ID))
		succeeded = succeeded && status == http.StatusNoContent
	}
	if t.Next != nil {
		status, response := p.send(r, http.MethodPost, t.Next.Path, toJSON(t.Next.Task))
		result, succeeded = result+" "+response, succeeded && status == http.StatusOK
	}
	lacksDatabase := t.UsesDatabase && p.pod.app.databaseDown.Load() > 0
	succeeded = succeeded && !lacksDatabase && !p.hasEnded()

	w.note(p.pod.name, "ends %s, with success: %t", t.ID, succeeded)
	w.mu.Lock()
	defer w.mu.Unlock()
	a.ended, a.succeeded = time.Now(), succeeded
	return result, succeeded
}

// send makes a request to the sidecar for the handler of another.
func (p *process) send(handled *http.Request, method, path, body string) (status int, response string) {
	if p.hasEnded() {
		return 0, "the app has ended"
	}
	status, response = p.pod.sendInTurn(handled.Header.Get(turnHeader), method, path, body)
	if status/100 != 2 {
		p.pod.app.world.note(p.pod.name, "gets %d for %s %s: %.400s", status, method, path, strings.TrimSpace(response))
	}
	return status, response
}

// storiesOfHandlers returns the kinds of stories that end in a handler of the app.
func (s settings) storiesOfHandlers() (kinds []func(*story)) {
	add := func(kind func(*story), allowed bool) {
		if allowed {
			kinds = append(kinds, kind)
		}
	}
	add((*story).job, s.has(jobs) || s.hasQuota())
	add((*story).reminder, s.has(reminders))
	add((*story).event, s.has(events) || s.has(delayedEvents))
	add((*story).actorWithState, s.has(actorState))
	add((*story).calls, s.has(actorCalls) || s.has(invocation))
	return kinds
}

// repetitions returns how often a story repeats its requests. A burst has enough of them.
func (s *story) repetitions(usually int) int {
	if s.inBurst {
		return 1
	}
	return usually
}

// several tells a story a few times, each with its own ID and dice. Its requests cost little beside the start of its app.
// The last two wait for a fault.
func (s *story) several(tell func(*story)) {
	var clients sync.WaitGroup
	defer clients.Wait()
	for n := range s.repetitions(5) {
		other := *s
		other.dice, other.id = s.split(), fmt.Sprint(s.id, "-", n)
		clients.Go(func() {
			if n >= 3 {
				s.world.awaitFault()
			}
			tell(&other)
		})
		time.Sleep(s.between(0, 3*time.Second))
	}
}

// sendWorkAround gives a fault jobs and events to meet. It chooses the fault's pod, whose app is working on some when
// this returns, and gets more soon afterwards. A fault that a write has set off cannot wait, and only meets the latter.
func (o *outage) sendWorkAround() {
	w, p := o.world, o.pod()
	if p == nil {
		return
	}
	const pause = 500 * time.Millisecond
	s := o.newStory(p.app)
	w.clients.Go(func() {
		for n := range 6 {
			t := task{ID: fmt.Sprint(s.id, "-", n), Takes: 2 * time.Second}
			if n < 3 {
				s.jobWithoutRetries(task{ID: t.ID + "-job", Takes: t.Takes}, time.Duration(n+1)*time.Second)
			}
			if w.settings.routes()[appTopic] != "" {
				s.expect(notHandled, s.sendEvent(t, s.app, pick(s.dice, appTopic, appTopic, appRetryTopic), 0, "").unmet)
			}
			time.Sleep(pause)
		}
	})
	if o.writer == nil {
		o.writer = p
		time.Sleep(o.between(3*pause, 4*pause))
	}
}

// awaitFault returns during a fault, or after the last one.
func (w *world) awaitFault() {
	for !w.anyOutage(func(o outage) bool { return !o.ended.Before(time.Now()) }) {
		select {
		case <-w.healed:
			return
		case <-time.After(500 * time.Millisecond):
		}
	}
}

// The beginnings of the names of faults that some guarantees withstand.
const (
	rollouts        = "an app is rolled out"
	appCrashes      = "an app crashes"
	brokerFaults    = "the broker"
	schedulerFaults = "the scheduler"
)

// isFaultless reports whether no fault has begun up to a time, except the tolerated ones.
func (w *world) isFaultless(until time.Time, tolerated ...string) bool {
	return !w.anyOutage(func(o outage) bool {
		return !o.began.After(until) && !slices.ContainsFunc(tolerated, func(name string) bool { return strings.HasPrefix(o.name, name) })
	})
}

// unless returns the text if a condition does not hold, and otherwise "".
func unless(holds bool, format string, args ...any) string {
	if holds {
		return ""
	}
	return fmt.Sprintf(format, args...)
}
