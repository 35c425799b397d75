package attention

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/hyperdapr/dapr/pkg/cli/client/source"
	"github.com/hyperdapr/dapr/pkg/cli/client/tenant"
	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubernetes"
	"github.com/hyperdapr/dapr/pkg/cli/cluster/scaledtozero"
	"github.com/hyperdapr/dapr/pkg/cli/machine/apps"
	"github.com/hyperdapr/dapr/pkg/cli/monitor/traffic"
	"github.com/hyperdapr/dapr/pkg/protocol/symptom"
)

// App is an app at one moment. It has no sidecars if it does not run.
type App struct {
	traffic.App
	Now    traffic.Point
	Health Health
	// Down means that it should run, and that none of its replicas is ready or starting.
	Down bool
	// Starting means that it would be Down, except that a replica has just started.
	Starting bool
	// Startable means that its "dapr run -f" can start it.
	Startable bool
	// Asleep means that it is scaled to zero. Demand then describes the work that waits for it.
	Asleep bool
	Demand string

	waitsSince time.Time
}

// exit returns that of the app's container in one of its pods, or zero.
func (a App) exit() kubernetes.Exit {
	for _, s := range a.Sidecars {
		if s.Exit.Container != "" {
			return s.Exit
		}
	}
	return kubernetes.Exit{}
}

// isStarting reports whether the app is still within the time that a start may take. Its health alone does not say
// that: "dapr run" notices it a moment later, and the next app has no row until its sidecar has registered.
func (a App) isStarting() bool {
	return a.Health.isUndecided() || isRecent(a.waitsSince) ||
		slices.ContainsFunc(a.Sidecars, isInTime)
}

// isInTime reports whether a replica may be unready because it starts or restarts. The history of "dapr run" knows that.
// Without one, the sidecar's age stands for the app's. An app that closes its port by itself, as under a reloader, has
// the same time, until its sidecar reports the outage as a symptom.
func isInTime(s traffic.Sidecar) bool {
	hasJustGone := s.Report != nil && s.Report.AppIsDown && !hasOutage(s)
	if s.History.Due.IsZero() {
		return hasJustGone || isRecent(s.Started)
	}
	mayRestart := s.History.Up && hasJustGone
	return s.History.InTime(time.Now()) || mayRestart
}

func hasOutage(s traffic.Sidecar) bool {
	return s.Report != nil && slices.ContainsFunc(s.Report.Symptoms, func(one symptom.Symptom) bool { return one.Kind == symptom.AppDown })
}

func hasNotListened(s traffic.Sidecar) bool { return !s.History.Started.IsZero() && !s.History.Up }

// refreshHistories reads the histories again after the sidecars have responded, because a restart may have begun in between.
func refreshHistories(ctx context.Context, src source.Source, running []traffic.App) {
	if !src.OnMachine() {
		return
	}
	replicas, _ := src.Replicas(ctx) // the first reading is good enough
	for _, a := range running {
		for i, s := range a.Sidecars {
			if at := slices.IndexFunc(replicas, func(r source.Replica) bool { return r.Name == s.Name }); at >= 0 {
				a.Sidecars[i].Replica = replicas[at]
			}
		}
	}
}

func isRecent(t time.Time) bool { return time.Since(t) < symptom.Patience }

// NewApp gives the app the health of its worst replica.
func NewApp(a traffic.App, now time.Time) App {
	row := App{App: a, Now: a.At(now), Health: HealthOf(a.Sidecars[0])}
	for _, s := range a.Sidecars {
		if h := HealthOf(s); h.severity() > row.Health.severity() {
			row.Health = h
		}
	}
	if row.Health.needsAttention() && slices.ContainsFunc(a.Sidecars, serves) {
		row.Health.Why = strings.TrimSpace(othersServe + " " + row.Health.Why)
	}
	row.Down = !slices.ContainsFunc(a.Sidecars, func(s traffic.Sidecar) bool { return !isDown(s) })
	row.Starting = !row.Down && !slices.ContainsFunc(a.Sidecars, func(s traffic.Sidecar) bool { return !isDown(s) && !isUnready(s) })
	return row
}

const othersServe = "Other replicas serve."

func serves(s traffic.Sidecar) bool { return HealthOf(s).State == Healthy && !isDown(s) }

// isDown reports whether a replica has failed, or is known not to be ready after its time to start.
func isDown(s traffic.Sidecar) bool {
	state := HealthOf(s).State
	if state == CrashLoop || s.Phase != source.Running {
		return state != Finished && state != Starting
	}
	return !isInTime(s) && isUnready(s)
}

func isUnready(s traffic.Sidecar) bool {
	appIsDown := s.Report != nil && s.Report.AppIsDown
	return s.Unready != "" || appIsDown || hasOutage(s) || hasNotListened(s) || s.History.IsStarting(time.Now())
}

// isUnread reports whether a running sidecar of the app has not told its subscriptions and symptoms.
func (a App) isUnread() bool {
	return slices.ContainsFunc(a.Sidecars, func(s traffic.Sidecar) bool { return s.Phase == source.Running && (s.Silent != "" || s.Refuses) })
}

// FailedSteps returns the steps of running run files whose last run has failed. Only this machine has any.
func FailedSteps(src source.Source) (found []Item) {
	notes, err := src.Place().FailedSteps()
	if err != nil {
		return []Item{Unread("the steps of run files", err, place(Diagnostics))}
	}
	for _, a := range notes {
		found = append(found, Item{
			Tone: "warn", Icon: "alert", Title: "The step " + strings.Join(a.WaitsFor, ", ") + " has failed", Place: place("logs", "id", a.ID),
			Text: "The apps of " + a.RunFile + " were not restarted. The step runs again when you save a file that it watches.",
		})
	}
	return found
}

// Sleeping returns the apps that are scaled to zero, without their demand. It returns none if the user may not list
// workloads, which the doctor reports.
func Sleeping(ctx context.Context, src source.Source, running []traffic.App) []scaledtozero.App {
	return src.Place().Sleeping(ctx, func(id string) bool {
		return slices.ContainsFunc(running, func(a traffic.App) bool { return a.ID == id })
	})
}

// Asleep describes an app that is scaled to zero. unknown says why it has no demand, or is nil.
func Asleep(a scaledtozero.App, unknown error, now time.Time) App {
	row := App{App: traffic.App{ID: a.ID}, Asleep: true, Demand: "Demand: " + a.Demand.Describe(now)}
	row.Health = Health{State: Sleeps, Why: row.Demand + "."}
	switch {
	case unknown != nil:
		row.Health.Why = "Its demand is unknown: " + tenant.WhyNoScheduler(unknown) + "."
	case a.Demand.Stuck(now):
		cause, fix := a.Demand.WhyStuck()
		row.Health = Health{State: NotWaking, Why: row.Demand + ". It is still asleep, and " + cause + ": " + fix + "."}
	}
	return row
}

// WithMissing adds rows for the apps without a sidecar: those of run files, those that were seen a short time ago, and
// those whose calls fail. Their figures are the callers'. seen says how long ago each ran. The result is sorted.
func WithMissing(rows []App, announced []apps.Inactive, seen map[string]string, edges map[traffic.Edge]traffic.Rate) []App {
	missing := make(map[string]App)
	for e, rate := range edges {
		if e.To.Kind == traffic.KindApp && rate.Failing && !External(e.To.Name) {
			missing[e.To.Name] = App{Health: Health{State: OnlyCalled, Why: "Other apps call it."}}
		}
	}
	for id, ago := range seen {
		state := Gone
		if missing[id].Health.State == OnlyCalled {
			state = Missed
		}
		missing[id] = App{Health: Health{State: state, Why: "It was last seen " + ago + "."}}
	}
	for _, a := range announced {
		health := HealthOfAbsent(a)
		missing[a.ID] = App{
			Health: health, Down: hasFailed(a), Starting: health.State == Starting,
			Startable: len(a.WaitsFor) == 0 && a.RunEnded.IsZero(), waitsSince: a.WaitsSince,
		}
	}
	for i, row := range rows {
		delete(missing, row.ID)
		rows[i].noteFailedReplicas(announced)
	}
	for id, row := range missing {
		row.ID = id
		for e, rate := range edges {
			if e.To == (traffic.Node{Kind: traffic.KindApp, Name: id}) {
				// The calls that it has responded were counted by its sidecar, and have gone with it.
				row.Now.Total += rate.Failed
				row.Now.Failed += rate.Failed
			}
		}
		rows = append(rows, row)
	}
	slices.SortFunc(rows, func(a, b App) int { return cmp.Compare(a.ID, b.ID) })
	return rows
}

func hasFailed(a apps.Inactive) bool {
	if a.Restarts && a.RunEnded.IsZero() {
		return a.History.Loops(time.Now())
	}
	hasCrashed := !a.Stopped && a.ExitCode != 0
	return a.Broken || hasCrashed
}

// noteFailedReplicas keeps an app from looking healthy after it has lost a replica of its run file.
func (a *App) noteFailedReplicas(announced []apps.Inactive) {
	for _, ended := range announced {
		isReplica := ended.ID == a.ID && ended.Replica > 0 && ended.RunEnded.IsZero()
		if isReplica && hasFailed(ended) && a.Health.State == Healthy {
			a.Health = Health{State: Degraded, Why: fmt.Sprintf(`Replica %d has failed. %s "dapr restart %s" starts it again.`, ended.Replica, othersServe, a.ID)}
		}
	}
}

// External reports whether the target of a call is an app of another namespace, a URL, or the empty label that stands
// for too many targets.
func External(target string) bool { return target == "" || strings.ContainsAny(target, ".:") }
