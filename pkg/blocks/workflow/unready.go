package workflow

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/codes"

	"github.com/hyperdapr/dapr/pkg/blocks/workflow/engine"
	"github.com/hyperdapr/dapr/pkg/protocol/apierror"
	"github.com/hyperdapr/dapr/pkg/protocol/reservedactor"
	"github.com/hyperdapr/dapr/pkg/protocol/symptom"
	"github.com/hyperdapr/dapr/pkg/protocol/workflowapi"
	"github.com/hyperdapr/dapr/pkg/runtime/app"
	"github.com/hyperdapr/dapr/pkg/runtime/errclass"
	"github.com/hyperdapr/dapr/pkg/runtime/placementclient"
	"github.com/hyperdapr/dapr/pkg/system/backoff"
	"github.com/hyperdapr/dapr/pkg/system/goroutine"
)

// This file applies the decisions of standby.go. A replica that runs activities although its app is not ready hosts
// one more actor type, which has no actors, so that no other replica steps back for it. An older sidecar never hosts that
// type, and so counts as ready.

// standbyPoll is how often a replica whose app is not ready reviews the role of its workers.
const standbyPoll = 250 * time.Millisecond

// standbyState is the state of Block.reviewWorkers.
type standbyState struct {
	// reviewing orders the reviews. It is taken before Block.hosting.
	reviewing goroutine.LongMutex
	status    atomic.Pointer[standbyStatus]
	// waiters counts the calls that wait for an instance.
	waiters atomic.Int32
}

func (b *Block) unreadyType() string {
	return reservedactor.Type(b.o.Namespace, b.o.AppID, reservedactor.Unready)
}

// followApp keeps the role of the workers up to date, until ctx ends.
func (b *Block) followApp(ctx context.Context) {
	b.o.App.Follow(ctx, func(ctx context.Context, state app.State) {
		b.reviewWorkers(ctx)
		for state.Rules().Workflows == app.LastResort && backoff.Sleep(ctx, standbyPoll) {
			b.reviewWorkers(ctx)
		}
	})
}

// expectWorker runs before a worker joins the pool. The app may have crashed and restarted unnoticed.
func (b *Block) expectWorker(ctx context.Context) {
	b.o.Symptoms.Expect() // the app may never listen
	if b.o.App != nil && b.o.Actors.Placement() != nil {
		b.o.App.NoteProcess(ctx)
		b.reviewWorkers(ctx)
	}
}

// reviewWorkers gives the workers the role that follows from the state of the app.
func (b *Block) reviewWorkers(ctx context.Context) {
	b.standby.reviewing.Lock()
	defer b.standby.reviewing.Unlock()
	state := b.o.App.State()
	rule := state.Rules().Workflows
	if rule == app.HandOver || b.leaving.Load() {
		return
	}
	last := *b.standby.status.Load()
	var next standbyStatus
	if rule != app.Take {
		next = last.Next(b.standbyFacts(ctx), time.Now()) // The start of an app does not follow the clock of a test.
	}
	b.standby.status.Store(&next)
	if rule != app.Take && next != last && b.pool.Connections() > 0 {
		b.log.Info(b.explainStandby(state, next))
	}
	if next.Role == last.Role {
		return
	}
	ctx = context.WithoutCancel(ctx)
	b.pool.Hold(ctx, !next.Role.Works())
	b.hosting.Lock()
	defer b.hosting.Unlock()
	if b.hasWorker || b.builtin.standsIn || last.Role == roleFinishing {
		b.host(ctx)
	}
}

func (b *Block) standbyFacts(ctx context.Context) standbyFacts {
	if b.pool.Connections() == 0 { // An app without workflows needs no connection to placement.
		return standbyFacts{}
	}
	goroutine.Wake(b.temporaryHost.wanted)
	ready, err := b.readyElsewhere(ctx)
	return standbyFacts{Connected: true, Busy: b.activities.Busy(), Awaited: b.standby.waiters.Load() > 0, Known: err == nil, ReadyElsewhere: ready}
}

// readyElsewhere reports whether another replica has a worker and a ready app.
func (b *Block) readyElsewhere(ctx context.Context) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, tablesWait)
	defer cancel()
	placement := b.o.Actors.Placement()
	// The unready ones are read twice, because one of them may join or leave between two reads.
	before, errBefore := placement.Hosts(ctx, b.unreadyType())
	working, err := placement.Hosts(ctx, b.typeWithWorker())
	after, errAfter := placement.Hosts(ctx, b.unreadyType())
	isReady := func(h placementclient.Host) bool {
		return !h.Local && !slices.Contains(before, h) && !slices.Contains(after, h)
	}
	return slices.ContainsFunc(working, isReady), errors.Join(errBefore, err, errAfter)
}

// unreadyWorkers returns a symptom while a worker is connected and its app is not ready.
func (b *Block) unreadyWorkers(context.Context) []symptom.Symptom {
	state := b.o.App.State()
	status := *b.standby.status.Load()
	if state.Rules().Workflows != app.LastResort || status.Role == roleRegular || b.pool.Connections() == 0 {
		return nil
	}
	return []symptom.Symptom{{Subject: symptom.Subject{Kind: symptom.UnreadyWorker}, Error: b.explainStandby(state, status), Since: status.WaitingSince}}
}

// heldWorker says why a worker that is connected to this sidecar gets no work, and what to do. It returns "" without such a worker.
func (b *Block) heldWorker() (why, remedy string) {
	state := b.o.App.State()
	status := *b.standby.status.Load()
	if state.Rules().Workflows != app.LastResort || status.Role.Works() || b.pool.Connections() == 0 {
		return "", ""
	}
	return b.describeStandby(state, status), b.standbyRemedy(state)
}

// blameUnreadyApp corrects an error, which may be nil, if it says that no worker is connected although one is held.
func (b *Block) blameUnreadyApp(err error) error {
	if !errors.Is(err, engine.ErrNoWorker) {
		return err
	}
	why, remedy := b.heldWorker()
	if why == "" {
		return err
	}
	away := errclass.AppAway.Mark(errors.New(why))
	return apierror.New(workflowapi.CodeNoWorker, http.StatusServiceUnavailable, codes.Unavailable, "a worker of the app %s is connected, but %w; %s", b.o.AppID, away, remedy)
}

func (b *Block) explainStandby(state app.State, status standbyStatus) string {
	return b.describeStandby(state, status) + "; " + b.standbyRemedy(state)
}

func (b *Block) standbyRemedy(state app.State) string {
	switch {
	case b.o.App.PortIsTaken():
		return app.TakenPortAdvice
	case state == app.Starting:
		return "if the app never listens, remove --app-port (in a pod, the annotation dapr.io/app-port); otherwise check that port and the app's log"
	}
	return "if this lasts, check the app's log and --app-port"
}

func (b *Block) describeStandby(state app.State, status standbyStatus) string {
	effect := "so its workflow worker gets no work"
	switch {
	case status.Role.Works():
		effect = "but its workflow worker gets work, because no ready replica has one"
	case !status.WaitingSince.IsZero():
		effect = fmt.Sprintf("so workflows wait for it for up to %s", standbyStartWait)
	}
	return b.o.App.Describe(state) + ", " + effect
}
