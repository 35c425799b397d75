package simulation

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"time"
)

// The stories of calls, of actors and by service invocation.

var (
	callFailed    = rule{1, "a call has failed without a fault, or in a graceful rollout"}
	wrongResponse = rule{1, "a call has succeeded without its handler's response"}
	ranTwice      = rule{2, "a call has run twice"}
	deadlocked    = rule{3, "a cycle of calls was not rejected"}
)

// call is a request to a sidecar that ends in a handler.
type call struct {
	Path string `json:"path"`
	Task task   `json:"task"`
}

// tasks returns those of the call and of the calls that follow from it.
func (c *call) tasks() (all []task) {
	for ; c != nil; c = c.Task.Next {
		all = append(all, c.Task)
	}
	return all
}

func (s *story) callActor(from, to *app, id string, t task) *call {
	route := to.actorPath(id) + "/method/handle"
	s.world.address(t, destination{app: to, path: route, caller: from.id})
	return &call{"/v1.0" + route, t}
}

func (s *story) callApp(from, to *app, t task) *call {
	target := to.id
	if from.namespace != to.namespace {
		target += "." + to.namespace
	}
	s.world.address(t, destination{app: to, path: "/handle", caller: from.id})
	return &call{"/v1.0/invoke/" + target + "/method/handle", t}
}

// hop is one step of a chain of calls.
type hop struct {
	from, to *app
	isActor  bool
}

// drawHops returns a chain of some length.
func (s *story) drawHops(from *app, length int) (hops []hop) {
	for range length {
		h := hop{from: from, to: pick(s.dice, from.neighbours()...), isActor: s.has(actorCalls) && (!s.has(invocation) || s.chance(50))}
		if !h.isActor && s.chance(50) {
			h.to = pick(s.dice, s.world.apps...)
		}
		hops, from = append(hops, h), h.to
	}
	return hops
}

// calls sends one call after the other along a chain of actors and apps.
func (s *story) calls() {
	hops := s.drawHops(s.app, s.number(2, 3))
	for n := range s.repetitions(12) {
		s.callAlong(hops, fmt.Sprint(s.id, "-", n), 0)
		time.Sleep(s.between(0, 2*time.Second))
	}
	if s.has(actorCalls) {
		s.cycle()
	}
}

// callAlong sends one call, whose first handler takes some extra time. The story has one actor for each step.
func (s *story) callAlong(hops []hop, id string, extra time.Duration) {
	var c *call
	var apps []*app
	for depth, h := range slices.Backward(hops) {
		t := task{ID: fmt.Sprint(id, "-", depth), Takes: s.between(0, 300*time.Millisecond), Next: c}
		if depth == 0 {
			t.Takes += extra
		}
		if s.chance(3) {
			t.Failures = endless
		}
		if apps = append(apps, h.to); h.isActor {
			c = s.callActor(h.from, h.to, fmt.Sprint(s.id, "-", depth), t)
		} else {
			c = s.callApp(h.from, h.to, t)
		}
	}
	s.send(c, apps...)
}

// rollOutUnderCalls keeps an app busy while it is rolled out, so that each drain meets running and waiting calls.
func rollOutUnderCalls(o *outage) {
	w, a := o.world, o.app()
	var ended atomic.Bool
	defer ended.Store(true)
	// Two clients share each story, and so its actors.
	keepCalling := func(from *app, isActor bool) {
		s := o.newStory(from)
		hops := []hop{{from, a, isActor}}
		if s.has(actorCalls) || s.has(invocation) {
			hops = append(hops, s.drawHops(a, 1)...)
		}
		for client := range 2 {
			caller := *s
			caller.dice = s.split()
			w.clients.Go(func() {
				for n := 0; n < 20 && !ended.Load(); n++ {
					caller.callAlong(hops, fmt.Sprint(s.id, "-", client, "-", n), 300*time.Millisecond)
				}
			})
		}
	}
	if w.settings.hasActors() {
		keepCalling(pick(o.dice, a.neighbours()...), true)
		keepCalling(a, true)
	}
	if w.settings.has(invocation) {
		keepCalling(pick(o.dice, slices.DeleteFunc(slices.Clone(w.apps), func(other *app) bool { return other == a })...), false)
	}
	a.rollOut(o.between(0, 3*time.Second))
}

// cycle lets an actor call itself through another. The sidecar must reject that, and so fail all three calls.
func (s *story) cycle() {
	w, other, id := s.world, pick(s.dice, s.app.neighbours()...), s.id+"-cycle"
	back := s.callActor(other, s.app, id, task{ID: id + "-2"})
	across := s.callActor(s.app, other, id+"-other", task{ID: id + "-1", Next: back})
	o := s.deliver(s.callActor(s.app, s.app, id, task{ID: id + "-0", Next: across}), other)
	// A cycle through an actor that is moving lasts until its turn is cut off.
	if w.isFaultless(o.responded, rollouts) && (o.acknowledged() || o.responded.Sub(o.sent) > 4*drainTimeout) {
		w.violate(deadlocked, "%s has got %d at %s", id, o.status, w.clock(o.responded))
	}
}

// deliver wakes the apps that a call needs, and sends it. A fault can fill a mailbox, so a 429 is no matter of the quota.
func (s *story) deliver(c *call, needed ...*app) outcome {
	w := s.world
	for _, a := range needed {
		a.readyPod(s.dice)
	}
	p := s.app.readyPod(s.dice)
	o := outcome{body: "no pod is ready", sent: time.Now()}
	if p != nil {
		w.note(s.id, "to %s: %s with %s", p.name, c.Path, c.Task.ID)
		o.status, o.body = p.send(http.MethodPost, c.Path, toJSON(c.Task))
	}
	o.responded = time.Now()
	w.note(s.id, "gets %d for %s: %.400s", o.status, c.Task.ID, strings.TrimSpace(o.body))
	return o
}

// send delivers a call, and checks its outcome.
func (s *story) send(c *call, needed ...*app) {
	w, o := s.world, s.deliver(c, needed...)
	var ids []string
	var mustFail, mayBeCutOff bool
	for _, t := range c.tasks() {
		ids, mustFail, mayBeCutOff = append(ids, t.ID), mustFail || t.Failures > 0, mayBeCutOff || t.Takes > shortTurn
	}
	// Without a hook, the sidecar ends while its app still waits for a response.
	outlastsSidecar := !w.settings.hasHooks() && o.responded.Sub(o.sent) >= sidecarGrace && !w.isFaultless(o.responded)
	isProtected := w.isFaultless(o.responded, rollouts) && !outlastsSidecar || w.isCalm(o.sent, o.responded)
	switch {
	case o.acknowledged() && (mustFail || o.body != strings.Join(ids, " ")):
		w.violate(wrongResponse, "%s has got %.200q", c.Task.ID, o.body)
	case !o.acknowledged() && !mustFail && !mayBeCutOff && isProtected:
		w.violate(callFailed, "%s has got %d at %s: %.400s", c.Task.ID, o.status, w.clock(o.responded), o.body)
	}
	s.expect(ranTwice, func() string {
		for _, id := range ids {
			if attempts := w.attemptsAt(id); len(attempts) > 1 {
				w.violate(ranTwice, "%s, at %s and %s", id, w.clock(attempts[0].began), w.clock(attempts[1].began))
			}
		}
		return ""
	})
}
