package topics

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/hyperdapr/dapr/pkg/cli/client/sidecars"
	"github.com/hyperdapr/dapr/pkg/cli/sidecarapi"
	"github.com/hyperdapr/dapr/pkg/protocol/instances"
	"github.com/hyperdapr/dapr/pkg/protocol/topicapi"
)

// Query selects a page of events.
type Query struct {
	Selection
	// Of is topicapi.Waiting, DeadLetters or Stored. "" means the first of these that the topic has: waiting
	// events if it has a subscriber, and dead letters if it is the dead-letter topic of one subscription.
	Of string
	// After is Next of the page before.
	After string
	// Limit is at most topicapi.MaxLimit. 0 means topicapi.DefaultLimit.
	Limit int
}

// Page is the response of Peek.
type Page struct {
	// Of is the set that the events are of.
	Of string `json:"of"`
	// AppID is the subscriber, or "" for topicapi.Stored.
	AppID string `json:"appId,omitempty"`
	topicapi.Page
}

// Peek reads events without consuming them.
func Peek(ctx context.Context, all sidecars.Set, q Query) (Page, error) {
	s := collect(ctx, all, q.Selection)
	p := Page{Of: cmp.Or(q.Of, s.defaultSet())}
	var sub Subscriber
	var err error
	switch p.Of {
	case topicapi.Stored:
		sub, err = s.reader()
	case topicapi.DeadLetters:
		sub, err = s.withDeadLetters()
	default:
		sub, err = s.one(s.ofTopic())
	}
	if err != nil {
		return p, err
	}
	p.AppID = sub.AppID
	read := func(c sidecarapi.Client) (topicapi.Page, error) {
		return c.TopicEvents(ctx, sub.PubSub, sub.Topic, p.Of, sub.Consumer, q.After, cmp.Or(q.Limit, topicapi.DefaultLimit))
	}
	for i, via := range sub.via { // the scopes of some may forbid the topic
		if p.Page, err = sidecars.Ask(ctx, via, read); err != nil {
			continue
		}
		var others []sidecars.Sidecar
		switch {
		case len(p.Events) == 0:
		case p.Of == topicapi.Waiting:
			others = sub.via[i+1:]
		case p.Of == topicapi.Stored:
			others = s.withDrops(sub.PubSub)
		}
		pages, _ := sidecars.AskAll(ctx, others[:min(len(others), maxOtherReplicas)], read) // The events are useful without their failures.
		mergeFailures(p.Events, pages)
		break
	}
	return p, err
}

// maxOtherReplicas limits the further sidecars that Peek asks for the failures and drops of events.
const maxOtherReplicas = 9

// withDrops returns the sidecars of the subscribers that have dropped events of the selected topic.
func (s *inventory) withDrops(pubsub string) (found []sidecars.Sidecar) {
	for _, sub := range s.ofTopic() {
		if sub.PubSub == pubsub && sub.Dropped > 0 {
			found = append(found, sub.via...)
		}
	}
	return found
}

// mergeFailures gives each event the latest of the failures that the sidecars know, and one drop of each app. Each sidecar
// knows only its own attempts.
func mergeFailures(events []topicapi.Event, others []topicapi.Page) {
	byPosition := make(map[string]*topicapi.Event, len(events))
	for i := range events {
		byPosition[events[i].Position] = &events[i]
	}
	for _, page := range others {
		for _, other := range page.Events {
			e := byPosition[other.Position]
			if e == nil {
				continue
			}
			for _, drop := range other.Drops {
				if !slices.ContainsFunc(e.Drops, func(known topicapi.Drop) bool { return known.AppID == drop.AppID }) {
					e.Drops = append(e.Drops, drop)
				}
			}
			if other.Failure == nil {
				continue
			}
			if e.Failure == nil || other.Failure.Time.After(e.Failure.Time) {
				e.Failure = other.Failure
			}
		}
	}
}

// Find returns the one subscriber of the selected topic, or with deadLetters the one whose dead letters are
// selected. If there are several, the error names them.
func Find(ctx context.Context, all sidecars.Set, sel Selection, deadLetters bool) (Subscriber, error) {
	s := collect(ctx, all, sel)
	if s.err != nil && sel.AppID == "" { // the user may mean an app that has not responded
		return Subscriber{}, errors.Join(errors.New("not all sidecars have responded, so choose the subscriber with --app-id"), s.err)
	}
	if deadLetters {
		return s.withDeadLetters()
	}
	sub, err := s.one(s.ofTopic())
	if err != nil || sub.Instances > 0 {
		return sub, err
	}
	// Only an app's own sidecar changes its events, but it need not be subscribed.
	sub.via = nil
	for _, a := range s.brokers[sub.PubSub] {
		if a.via.AppID == sub.AppID {
			sub.via = append(sub.via, a.via)
		}
	}
	if sub.via == nil {
		return sub, fmt.Errorf(`only the sidecar of %s can remove its events, and none runs: start the app, or its sidecar alone with "dapr run --app-id %[1]s" and the app's resources`, sub.AppID)
	}
	return sub, nil
}

// By returns the subscriber for which Replay and Discard take only ids or only positions. See topicapi.Replay.
func (sub Subscriber) By(by string) Subscriber {
	sub.by = by
	return sub
}

// Replay sends dead letters to the app of a subscriber that Find has returned, the oldest first: those with
// the ids or positions, or all if there are none. It returns what became of each, also with an error. It is an
// error if the app has failed one, which then stays a dead letter.
func (sub Subscriber) Replay(ctx context.Context, ids []string) ([]topicapi.Result, error) {
	return sub.replayOrDiscard(ctx, topicapi.Replay{Topic: sub.Topic, IDs: ids, By: sub.by})
}

// Discard is Replay without sending the dead letters: they only cease to be listed.
func (sub Subscriber) Discard(ctx context.Context, ids []string) ([]topicapi.Result, error) {
	return sub.replayOrDiscard(ctx, topicapi.Replay{Topic: sub.Topic, IDs: ids, By: sub.by, Discard: true})
}

func (sub Subscriber) replayOrDiscard(ctx context.Context, req topicapi.Replay) ([]topicapi.Result, error) {
	results, err := sidecars.Ask(ctx, sub.via[0], func(c sidecarapi.Client) ([]topicapi.Result, error) {
		results := []topicapi.Result{}
		for {
			r, err := c.ReplayTopic(ctx, sub.PubSub, req)
			if results = append(results, r.Results...); r.Stopped != "" {
				err = errors.New(r.Stopped)
			}
			if req.After = r.Next; err != nil || r.Next == "" {
				return results, err
			}
		}
	})
	if err != nil {
		return results, err
	}
	for _, id := range req.IDs {
		if !slices.ContainsFunc(results, func(r topicapi.Result) bool { return r.ID == id || r.Position == id }) {
			err = errors.Join(err, fmt.Errorf(`%s has no dead letter %q of the topic %s; "dapr topics peek --dead-letters" lists them`, sub.AppID, id, sub.Topic))
		}
	}
	if failed := slices.DeleteFunc(slices.Clone(results), func(r topicapi.Result) bool { return r.Error == "" }); len(failed) > 0 {
		err = errors.Join(err, fmt.Errorf("%s has failed %d of %d again, which stay dead letters; the first: %s", sub.AppID, len(failed), len(results), failed[0].Error))
	}
	return results, err
}

// Purge removes the waiting events of a subscriber that Find has returned. Other subscribers keep theirs.
func (sub Subscriber) Purge(ctx context.Context) (topicapi.Purged, error) {
	purge := func(via sidecars.Sidecar, onlyHeld bool) (topicapi.Purged, error) {
		return sidecars.Ask(ctx, via, func(c sidecarapi.Client) (topicapi.Purged, error) {
			return c.PurgeTopic(ctx, sub.PubSub, topicapi.Purge{Topic: sub.Topic, OnlyHeld: onlyHeld})
		})
	}
	purged, err := purge(sub.via[0], false)
	if err != nil {
		return purged, err
	}
	for _, via := range sub.via[1:] {
		if _, failed := purge(via, true); !errors.Is(failed, sidecars.ErrTerminating) {
			err = errors.Join(err, failed)
		}
	}
	return purged, err
}

func (s *inventory) defaultSet() string {
	switch {
	case len(s.ofTopic()) > 0, s.AppID != "" && len(s.subscribers) == 0:
		return topicapi.Waiting
	case len(s.subscribers) == 1:
		return topicapi.DeadLetters
	}
	return topicapi.Stored
}

// ofTopic leaves out the subscribers that have the selected topic only for their dead letters.
func (s *inventory) ofTopic() []Subscriber {
	return slices.DeleteFunc(slices.Clone(s.subscribers), func(sub Subscriber) bool { return sub.Topic != s.Topic })
}

func (s *inventory) withDeadLetters() (Subscriber, error) {
	// A subscriber that does not run may have the same dead-letter topic as one that does.
	possible := slices.DeleteFunc(slices.Clone(s.subscribers), func(sub Subscriber) bool { return sub.Instances > 0 && sub.DeadLetterTopic == "" })
	if len(possible) == 0 && len(s.subscribers) > 0 {
		return Subscriber{}, fmt.Errorf("no subscription to the topic %s has a deadLetterTopic, so there are no dead letters: "+
			"failed events are retried, and dropped ones remain only in the app's log", s.Topic)
	}
	sub, err := s.one(possible)
	if err == nil && sub.Instances == 0 {
		err = fmt.Errorf("%s is not subscribed to the topic %s at the moment: start the app", sub.AppID, sub.Topic)
	}
	return sub, err
}

// notFound returns an error with the message, and with the apps that lack a pub/sub component.
func (s *inventory) notFound(message string) error {
	return errors.New(s.asked.Explain(message, instances.DefaultPubSub))
}

func (s *inventory) one(subscribers []Subscriber) (Subscriber, error) {
	switch len(subscribers) {
	case 0:
		return Subscriber{}, cmp.Or(s.err, s.notFound(fmt.Sprintf(`the topic %q has no such subscriber; "dapr topics" lists all`, s.Topic)))
	case 1:
		return subscribers[0], nil
	}
	var choices []string
	for _, sub := range subscribers {
		choices = append(choices, fmt.Sprintf("%s --app-id %s --pubsub %s", sub.Topic, sub.AppID, sub.PubSub))
	}
	return Subscriber{}, fmt.Errorf("there are several subscribers; choose one of: %s", strings.Join(choices, ", "))
}

// reader returns the sidecars that have the component of the topic.
func (s *inventory) reader() (Subscriber, error) {
	names := slices.Sorted(maps.Keys(s.brokers))
	if len(s.subscribers) > 0 && s.subscribers[0].PubSub == s.subscribers[len(s.subscribers)-1].PubSub {
		names = []string{s.subscribers[0].PubSub}
	}
	if len(names) > 1 {
		return Subscriber{}, fmt.Errorf("there are several brokers; choose one with --pubsub: %s", strings.Join(names, ", "))
	}
	sub := Subscriber{Subscription: topicapi.Subscription{Topic: s.Topic}}
	for _, name := range names {
		for _, a := range s.brokers[name] {
			if s.AppID == "" || a.via.AppID == s.AppID {
				sub.PubSub, sub.via = name, append(sub.via, a.via)
			}
		}
	}
	if sub.via == nil {
		return sub, cmp.Or(s.err, s.notFound("no running sidecar has such a pub/sub component: check --pubsub and --app-id, and the scopes of the component"))
	}
	return sub, nil
}
