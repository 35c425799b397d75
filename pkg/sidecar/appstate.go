package sidecar

import (
	"context"
	"sync"
	"time"

	"github.com/hyperdapr/dapr/pkg/protocol/symptom"
	"github.com/hyperdapr/dapr/pkg/runtime/app"
	"github.com/hyperdapr/dapr/pkg/sidecar/health"
)

// watchedApp returns the channel whose state the work follows. It is nil for an app without a port, and for a holder,
// which follows its session.
func (s *Sidecar) watchedApp() *app.Channel {
	if s.sessions.IsHolder() {
		return nil
	}
	return s.app
}

// watchApp waits until the app listens, and then follows its state until ctx ends.
func (s *Sidecar) watchApp(ctx context.Context) {
	if s.watchedApp() == nil || s.app.WaitListening(ctx) != nil {
		return
	}
	s.noteAppState(ctx, s.app.State()) // Events must not begin before the first health check.
	s.ready.Set(health.TargetApp, "")
	var watching sync.WaitGroup
	defer watching.Wait()
	watching.Go(func() { s.app.Watch(ctx, s.o.restartCheck) })
	s.app.Follow(ctx, s.noteAppState)
}

// noteAppState pauses or resumes the receivers of events, and records an outage.
func (s *Sidecar) noteAppState(_ context.Context, state app.State) {
	switch state.Rules().Events {
	case app.Take:
		s.ready.Set(health.TargetAppHealth, "")
	case app.Refuse:
		s.ready.Set(health.TargetAppHealth, string(state))
	}
	if state != app.Down && state != app.Unhealthy {
		s.appOutage.Store(nil)
		return
	}
	s.symptoms.Expect()
	s.appOutage.Store(&symptom.Symptom{
		Subject: symptom.Subject{Kind: symptom.AppDown, Reason: string(state)}, Since: time.Now(),
		Error: s.app.Describe(state) + ", so this replica gets no new work: check the app's log. " +
			"If the app hangs, restart it, because it keeps the calls, jobs and activities that it has",
	})
}

// lastingAppOutage reports an app that has been down or unhealthy for longer than a restart takes, and a taken
// port at once.
func (s *Sidecar) lastingAppOutage(context.Context) []symptom.Symptom {
	if s.watchedApp().PortIsTaken() {
		return []symptom.Symptom{{
			Subject: symptom.Subject{Kind: symptom.AppDown, Reason: "cut off from its sidecar"}, Error: s.app.Describe(app.Down) + ": " + app.TakenPortAdvice,
		}}
	}
	outage := s.appOutage.Load()
	if outage == nil || time.Since(outage.Since) < symptom.Patience {
		return nil
	}
	return []symptom.Symptom{*outage}
}

// waitAppForActors implements actor.Options.WaitApp.
func (s *Sidecar) waitAppForActors(ctx context.Context, alive bool) error {
	if s.watchedApp() == nil {
		return s.ready.WaitAppAlive(ctx, alive)
	}
	awaited := app.Refuse
	if alive {
		awaited = app.Take
	}
	return s.app.Await(ctx, func(state app.State) bool { return state.Rules().Actors == awaited })
}
