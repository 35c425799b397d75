package storemove

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hyperdapr/dapr/pkg/blocks/state"
	"github.com/hyperdapr/dapr/pkg/protocol/capability"
	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
	"github.com/hyperdapr/dapr/pkg/protocol/stateapi"
	"github.com/hyperdapr/dapr/pkg/protocol/symptom"
	"github.com/hyperdapr/dapr/pkg/runtime/block"
	"github.com/hyperdapr/dapr/pkg/runtime/errclass"
	"github.com/hyperdapr/dapr/pkg/runtime/schedulerclient"
	"github.com/hyperdapr/dapr/pkg/system/backoff"
)

const (
	// AcceptVariable has the ID of a store that the user wants without the data of the former one, or acceptAny.
	AcceptVariable = "DAPR_ACCEPT_ACTOR_STORE"
	acceptAny      = "any"
	// switchPoll is how often a sidecar on another store asks whether an import or another replica has settled that.
	switchPoll = 10 * time.Second
	// bindTimeout limits one check, and so how long reminders wait for the first one.
	bindTimeout = 5 * time.Second
	// noteWarnAfter is the number of failed attempts to note the namespace at which the sidecar warns.
	noteWarnAfter = 5
)

// GuardOptions configure a Guard. Log is required.
type GuardOptions struct {
	InCluster bool
	// Accept is the value of AcceptVariable.
	Accept string
	Log    *slog.Logger
}

// A Guard leaves firings in the scheduler while the actor store has an unfinished import. It tells the user of that, and of
// reminders that belong to another store. These still fire, because some apps have a store that is meant to lose its data.
// It also reports a scheduler that has lost the app's entries.
type Guard struct {
	app App
	o   GuardOptions

	problem, loss atomic.Pointer[symptom.Symptom]
	// following is held for one store at a time, so that a replaced store does not undo the hold of its successor.
	following sync.Mutex
	hadStore  bool
}

var _ block.Worker = (*Guard)(nil)

// NewGuard returns a Guard. Call it before the stores open.
func NewGuard(app App, o GuardOptions) *Guard {
	g := &Guard{app: app, o: o}
	g.hold(schedulerclient.HoldReminders)
	app.States.RefuseDuringImport(func() { g.hold(schedulerclient.HoldAll) })
	return g
}

// Work implements block.Worker.
func (g *Guard) Work(ctx context.Context) { g.app.States.FollowActorStore(ctx, g.follow) }

// Symptoms returns the problem of the actor store, if it has one.
func (g *Guard) Symptoms(context.Context) []symptom.Symptom {
	if problem := g.problem.Load(); problem != nil {
		return []symptom.Symptom{*problem}
	}
	return nil
}

// WaitImport returns when the actor store has no unfinished import, or when ctx ends.
func (g *Guard) WaitImport(ctx context.Context) {
	for {
		if _, err := g.app.States.ActorStore(); !errors.Is(err, state.ErrImporting) || !backoff.Sleep(ctx, time.Second) {
			return
		}
	}
}

func (g *Guard) hold(h schedulerclient.Hold) {
	if g.app.Scheduler != nil {
		g.app.Scheduler.SetHold(h)
	}
}

// report logs a problem when its kind first appears.
func (g *Guard) report(kind symptom.Kind, text string) {
	if old := g.problem.Load(); old == nil || old.Kind != kind {
		g.problem.Store(&symptom.Symptom{Subject: symptom.Subject{Kind: kind}, Error: text, Since: time.Now()})
		g.o.Log.Warn(text)
	}
}

func (g *Guard) follow(ctx context.Context, awaitImport func()) {
	g.following.Lock()
	defer g.following.Unlock()
	defer g.problem.Store(nil)
	isReload := g.hadStore
	g.hadStore = true
	if _, err := g.app.States.ActorStore(); errors.Is(err, state.ErrImporting) {
		g.hold(schedulerclient.HoldAll)
		g.report(symptom.Importing, "actors, workflows, jobs and events wait, because "+err.Error())
		awaitImport()
		if ctx.Err() != nil {
			g.releaseIfRemoved()
			return
		}
		g.problem.Store(nil)
		g.o.Log.Info("the import into the state store is finished")
	}
	if g.app.Scheduler == nil {
		return
	}
	var watching sync.WaitGroup
	defer watching.Wait()
	watching.Go(func() { g.watchLoss(ctx) })
	if isReload {
		g.app.Scheduler.RenewScope()
	}
	if g.app.Scope == nil {
		g.hold(schedulerclient.HoldReminders) // until the first check, because overdue ones would fire and leave no sign of a switch
	} else {
		g.hold(schedulerclient.HoldNothing)
	}
	select {
	case <-g.app.Scheduler.RemindersWanted(): // an app without actors gets no row in its store, and starts no local service
		watching.Go(func() { g.noteNamespace(ctx) })
		g.awaitBinding(ctx)
		g.problem.Store(nil)
	case <-ctx.Done():
	}
}

// releaseIfRemoved lets jobs go on if the user has removed the incomplete store, but not while the sidecar ends.
func (g *Guard) releaseIfRemoved() {
	if _, err := g.app.States.ActorStore(); errors.Is(err, state.ErrNoActorStore) {
		g.hold(schedulerclient.HoldReminders)
	}
}

// noteNamespace protects the app's actors from an import in another namespace. It retries a temporary error until ctx ends.
func (g *Guard) noteNamespace(ctx context.Context) {
	delays := backoff.Doubling{First: time.Second, Longest: time.Hour, Jitter: true}
	for attempts := 1; ; attempts++ {
		attempt, cancel := context.WithTimeout(ctx, bindTimeout)
		err := g.app.States.NoteNamespace(attempt)
		cancel()
		if err == nil || ctx.Err() != nil || errors.Is(err, state.ErrNoActorStore) {
			return
		}
		isPermanent := errclass.Of(err).BlamesCaller()
		if isPermanent || attempts == noteWarnAfter {
			g.o.Log.Warn("cannot note the namespace in the actor store, so an import in another namespace that shares its table may delete the app's actors", "error", err)
		}
		if isPermanent || delays.Wait(ctx) != nil {
			return
		}
	}
}

// awaitBinding returns when the app has left no reminders with another store, or when ctx ends.
func (g *Guard) awaitBinding(ctx context.Context) {
	delays := backoff.Doubling{First: 100 * time.Millisecond, Longest: time.Minute, Jitter: true}
	// With a scheduler that the user runs self-hosted, the store gets no ID, as in Dapr.
	createID := g.o.InCluster || g.app.Scope != nil
	for ctx.Err() == nil {
		storeID, switched, err := g.bind(ctx, createID)
		if ctx.Err() != nil {
			return
		}
		if switched && storeID == "" {
			createID = true // the advice names the ID
			continue
		}
		g.hold(schedulerclient.HoldNothing)
		switch {
		case err != nil:
			g.o.Log.Debug("cannot find out which actor store the reminders belong to; trying again", "error", err)
			_ = delays.Wait(ctx) // the loop checks ctx
		case !switched:
			return
		default:
			g.report(symptom.StoreSwitched, g.advice(storeID))
			backoff.Sleep(ctx, switchPoll)
		}
	}
}

func (g *Guard) bind(ctx context.Context, createID bool) (storeID string, switched bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, bindTimeout)
	defer cancel()
	storeID, err = g.app.storeID(ctx, createID)
	if err != nil || storeID == state.MemoryStoreID {
		return storeID, false, err
	}
	owner, err := g.app.owner(storeID)
	if err != nil {
		return storeID, false, err
	}
	accepted := g.o.Accept == acceptAny || storeID != "" && g.o.Accept == storeID
	call := stateapi.BindCall{Owner: owner, Accepted: accepted}
	binding, err := schedulerapi.Call[stateapi.Binding](ctx, g.app.Scheduler.Retrying(), schedulerapi.EntriesBind, call)
	if capability.Entries.Missing(err) {
		return storeID, false, nil
	}
	return storeID, binding.Switched, err
}

// advice must fit into a symptom, which is cut at 500 characters.
func (g *Guard) advice(storeID string) string {
	flags := "--app-id " + g.app.ID
	if g.o.InCluster {
		flags += " -k -n " + g.app.Namespace
	}
	effect := "Jobs and delayed events fire against this store"
	if g.app.Scope == nil {
		effect = "They fire against this store, as jobs do, which uses up one-time reminders"
	}
	return fmt.Sprintf("the app has timers or reminders of another actor store. %s. If that store has the current data, stop the app, "+
		"run \"dapr state export %s --output-file FILE\" with it, and \"dapr state import\" with this one. "+
		"Otherwise, start the sidecar once with %s=%s", effect, flags, AcceptVariable, storeID)
}
