package sidecar

import (
	"cmp"
	"fmt"

	"github.com/hyperdapr/dapr/pkg/protocol/joinapi"
	"github.com/hyperdapr/dapr/pkg/runtime/join"
	"github.com/hyperdapr/dapr/pkg/sidecar/health"
	"github.com/hyperdapr/dapr/pkg/telemetry"
	"github.com/hyperdapr/dapr/pkg/text/schedule"
)

// newSessions returns the sessions of "dapr run --join", or nil if the sidecar accepts none.
func (s *Sidecar) newSessions() (*join.Registry, error) {
	o := join.Options{AppID: s.o.AppID, App: s.appOptions(), Describe: s.welcome, Log: telemetry.Scope(s.base, "dapr.runtime.join")}
	switch mode := s.lookupEnv.get(joinapi.Variable); mode {
	case "", "false":
		return nil, nil //nolint:nilnil // sessions are optional
	case joinapi.ModeDeployed:
	case joinapi.ModeHolder:
		text := cmp.Or(s.lookupEnv.get(joinapi.IdleVariable), joinapi.DefaultIdle.String())
		idle, err := schedule.ParseDuration(text)
		if err != nil || idle <= 0 {
			return nil, fmt.Errorf("%s is %q: use a positive duration, such as 5m", joinapi.IdleVariable, text)
		}
		o.Holder = &join.HolderOptions{Idle: idle, Stop: func() { s.end(nil) }, SetReady: func(reason string) { s.ready.Set(health.TargetApp, reason) }}
	default:
		return nil, fmt.Errorf("%s is %q: use %s, %s or false", joinapi.Variable, mode, joinapi.ModeDeployed, joinapi.ModeHolder)
	}
	return join.New(o)
}

// joinWarner is a block in which the breakpoints of a session can hold the work of others.
type joinWarner interface{ JoinWarnings() []string }

// welcome describes the sidecar to a new session.
func (s *Sidecar) welcome() joinapi.Welcome {
	w, described := joinapi.Welcome{Namespace: cmp.Or(s.o.Namespace, "default")}, s.describe()
	for _, c := range described.GetRegisteredComponents() {
		w.Components = append(w.Components, joinapi.Component{Name: c.GetName(), Type: c.GetType()})
	}
	for _, sub := range described.GetSubscriptions() {
		w.Subscriptions = append(w.Subscriptions, joinapi.Subscription{PubSub: sub.GetPubsubName(), Topic: sub.GetTopic()})
	}
	each(s.blocks, func(b joinWarner) { w.Warnings = append(w.Warnings, b.JoinWarnings()...) })
	return w
}
