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

// Health is the state of an app or a sidecar. The tone "done" marks an app that has done its work, or sleeps. Why is "" if there is nothing to explain.
type Health struct{ Tone, Label, Why string }

// starting and waiting are the labels of an app that is not ready yet, and of one that depends on such an app.
const starting, waiting = "Starting", "Waiting"

const unreachable, crashLoop = "Unreachable", "Crash loop"

// onlyCalled explains an app of which nothing but its name is known.
const onlyCalled = "Other apps call it."

// HealthOf returns the state of one sidecar.
func HealthOf(s traffic.Sidecar) Health {
	young := isInTime(s)
	switch {
	case s.History.Loops(time.Now()):
		return Health{"bad", crashLoop, s.History.DescribeLoop() + "."}
	case s.History.IsStarting(time.Now()) && len(s.Closed) == 0:
		return Health{"", starting, ""}
	case s.Finished && s.Down == source.PodNotRunning:
		return Health{"done", "Finished", "Its pod has completed."}
	case s.Finished:
		return Health{"done", "Finished", "It exited with code 0, and waits for its next start."}
	case young && s.Down == source.PodNotRunning:
		return Health{"", starting, ""}
	case s.Down != "":
		return Health{"bad", s.Down, ""}
	case !s.Asked:
		return Health{"", "Checking", ""}
	case s.Silent != "":
		return Health{"bad", unreachable, s.Silent}
	case len(s.Closed) > 0:
		return Health{"warn", "Degraded", "Not loaded: " + strings.Join(s.Closed, ", ") + `. "dapr components" shows the reason.` + after(" ", s.Unready)}
	case young && (s.Unready != "" || s.PodUnready):
		return Health{"", starting, s.Unready}
	case s.Unready != "":
		return Health{"warn", "Not ready", s.Unready}
	case !young && hasNotListened(s):
		return Health{"warn", "Not ready", fmt.Sprintf("It has not listened on port %d since its start.", s.AppPort)}
	case s.PodUnready:
		return Health{"warn", "Not ready", "A container of the pod " + s.Name + " is not ready."}
	}
	return Health{"ok", "Healthy", ""}
}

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

// Loops reports whether a replica of the app is in a crash loop.
func (a App) Loops() bool { return a.Health.Label == crashLoop }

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
	return a.Health.Tone == "" || isRecent(a.waitsSince) ||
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
	tones := []string{"ok", "", "warn", "bad"}
	for _, s := range a.Sidecars {
		if h := HealthOf(s); slices.Index(tones, h.Tone) > slices.Index(tones, row.Health.Tone) {
			row.Health = h
		}
	}
	isBroken := row.Health.Tone == "warn" || row.Health.Tone == "bad"
	if isBroken && slices.ContainsFunc(a.Sidecars, serves) {
		row.Health.Why = strings.TrimSpace(othersServe + " " + row.Health.Why)
	}
	row.Down = !slices.ContainsFunc(a.Sidecars, func(s traffic.Sidecar) bool { return !isDown(s) })
	row.Starting = !row.Down && !slices.ContainsFunc(a.Sidecars, func(s traffic.Sidecar) bool { return !isDown(s) && !isUnready(s) })
	return row
}

const othersServe = "Other replicas serve."

func serves(s traffic.Sidecar) bool { return HealthOf(s).Tone == "ok" && !isDown(s) }

// isDown reports whether a replica has failed, or is known not to be ready after its time to start.
func isDown(s traffic.Sidecar) bool {
	if s.History.Loops(time.Now()) {
		return true
	}
	if s.Down != "" {
		return !s.Finished && HealthOf(s).Label != starting
	}
	return !isInTime(s) && isUnready(s)
}

func isUnready(s traffic.Sidecar) bool {
	appIsDown := s.Report != nil && s.Report.AppIsDown
	return s.Unready != "" || appIsDown || hasOutage(s) || hasNotListened(s) || s.History.IsStarting(time.Now())
}

// isUnread reports whether a running sidecar of the app has not told its subscriptions and symptoms.
func (a App) isUnread() bool {
	return slices.ContainsFunc(a.Sidecars, func(s traffic.Sidecar) bool { return s.Down == "" && (s.Silent != "" || s.Refuses) })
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

// HealthOfAbsent returns the state of an app of a run file that has no sidecar.
func HealthOfAbsent(a apps.Inactive) Health {
	switch {
	case a.Prepares:
		return Health{"", starting, "It waits for the steps of its run file: " + strings.Join(a.WaitsFor, ", ") + "."}
	case len(a.WaitsFor) > 0:
		return Health{"warn", waiting, "It depends on " + strings.Join(a.WaitsFor, ", ") + "."}
	case !a.RunEnded.IsZero():
		why := fmt.Sprintf(`Its "dapr run" ended %s, after the app had failed%s. Run it again, or dismiss this with "dapr stop -n %s %s".`,
			ago(a.RunEnded), after(": ", a.History.LastFailure), a.InNamespace(), a.ID)
		return Health{"bad", "Crashed", why}
	case a.Restarts && a.History.Loops(time.Now()):
		return Health{"bad", crashLoop, a.History.DescribeLoop() + "."}
	case a.Restarts:
		return Health{"", starting, ""}
	case a.Broken:
		return Health{"bad", "Failed", `It or its sidecar has failed. "dapr run" has printed the cause.`}
	case a.Stopped:
		return Health{"bad", "Stopped", "The other apps of its run file still run."}
	case a.ExitCode != 0:
		return Health{"bad", fmt.Sprintf("Exited with code %d", a.ExitCode), "Its log may show the cause."}
	}
	return Health{"done", "Finished", "It exited with code 0."}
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
	row.Health = Health{"done", "Asleep", row.Demand + "."}
	switch {
	case unknown != nil:
		row.Health.Why = "Its demand is unknown: " + tenant.WhyNoScheduler(unknown) + "."
	case a.Demand.Stuck(now):
		cause, fix := a.Demand.WhyStuck()
		row.Health = Health{"warn", "Not waking", row.Demand + ". It is still asleep, and " + cause + ": " + fix + "."}
	}
	return row
}

// WithMissing adds rows for the apps without a sidecar: those of run files, those that were seen a short time ago, and
// those whose calls fail. Their figures are the callers'. seen says how long ago each ran. The result is sorted.
func WithMissing(rows []App, announced []apps.Inactive, seen map[string]string, edges map[traffic.Edge]traffic.Rate) []App {
	missing := make(map[string]App)
	for e, rate := range edges {
		if e.To.Kind == traffic.KindApp && rate.Failing && !External(e.To.Name) {
			missing[e.To.Name] = App{Health: Health{"bad", "Not running", onlyCalled}}
		}
	}
	for id, ago := range seen {
		missing[id] = App{Health: Health{cmp.Or(missing[id].Health.Tone, "warn"), "Not running", "It was last seen " + ago + "."}}
	}
	for _, a := range announced {
		health := HealthOfAbsent(a)
		missing[a.ID] = App{
			Health: health, Down: hasFailed(a), Starting: health.Label == starting,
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
		if isReplica && hasFailed(ended) && a.Health.Tone == "ok" {
			a.Health = Health{"warn", "Degraded", fmt.Sprintf(`Replica %d has failed. %s "dapr restart %s" starts it again.`, ended.Replica, othersServe, a.ID)}
		}
	}
}

// External reports whether the target of a call is an app of another namespace, a URL, or the empty label that stands
// for too many targets.
func External(target string) bool { return target == "" || strings.ContainsAny(target, ".:") }
