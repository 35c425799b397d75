// Package topics shows what waits in the topics of this machine or of a cluster, replays dead letters, and purges
// waiting events. Give its functions the sidecars of all apps: any of them can show a subscriber that does not run.
package topics

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/hyperdapr/dapr/pkg/cli/client/sidecars"
	"github.com/hyperdapr/dapr/pkg/cli/sidecarapi"
	"github.com/hyperdapr/dapr/pkg/protocol/topicapi"
)

// Subscriber is an app's subscription to a topic. The JSON names are a contract with the tools that read them.
type Subscriber struct {
	// AppID is the Consumer if no instance is subscribed.
	AppID string `json:"appId"`
	// Instances counts the sidecars that are subscribed. With 0, only the broker knows the subscriber, so its
	// dead-letter topic and its dead letters are unknown.
	Instances int `json:"instances"`
	topicapi.Subscription
	// Former is the subscription as it was last seen, if it had dead letters and has stopped since. See LastSeen.
	Former *topicapi.Subscription `json:"-"`

	// via has the subscribed sidecars, or else one that sees the subscriber.
	via []sidecars.Sidecar
	by  string // see By
}

// Selection chooses subscribers. An empty field chooses all.
type Selection struct {
	PubSub string
	// Topic is the topic of a subscription, or its dead-letter topic.
	Topic string
	AppID string
}

// List returns the selected subscribers, sorted by component, topic and app. If some sidecars fail, it returns what
// the others have, and an error.
func List(ctx context.Context, all sidecars.Set, sel Selection) ([]Subscriber, error) {
	s := collect(ctx, all, sel)
	return s.subscribers, s.err
}

// inventory is what the sidecars have said about a selection.
type inventory struct {
	Selection
	subscribers []Subscriber
	// brokers has, for each selected component, the sidecars that have it.
	brokers map[string][]brokerRef
	err     error
	// asked are all sidecars that were asked.
	asked sidecars.Set
}

// brokerRef is a component of one sidecar.
type brokerRef struct {
	topicapi.Broker
	via sidecars.Sidecar
}

func collect(ctx context.Context, all sidecars.Set, sel Selection) *inventory {
	listings, err := sidecars.AskAll(ctx, all, func(c sidecarapi.Client) (topicapi.Listing, error) { return c.Topics(ctx, "", sel.Topic) })
	s := &inventory{Selection: sel, subscribers: []Subscriber{}, brokers: make(map[string][]brokerRef), err: err, asked: all}
	for i, l := range listings {
		for _, sub := range l.Subscriptions {
			s.addRunning(all[i], sub)
		}
		for _, b := range l.Brokers {
			if sel.PubSub == "" || b.Name == sel.PubSub {
				s.brokers[b.Name] = append(s.brokers[b.Name], brokerRef{b, all[i]})
			}
		}
	}
	for _, refs := range s.brokers {
		s.addStopped(ctx, refs)
	}
	s.subscribers = slices.DeleteFunc(s.subscribers, func(sub Subscriber) bool {
		return sub.Internal || sel.PubSub != "" && sub.PubSub != sel.PubSub || sel.AppID != "" && sub.AppID != sel.AppID
	})
	slices.SortFunc(s.subscribers, func(a, b Subscriber) int {
		return cmp.Or(cmp.Compare(a.PubSub, b.PubSub), cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.AppID, b.AppID), cmp.Compare(a.Consumer, b.Consumer))
	})
	return s
}

func (sub *Subscriber) is(other *topicapi.Subscription) bool {
	return sub.PubSub == other.PubSub && sub.Topic == other.Topic && sub.Consumer == other.Consumer
}

func (s *inventory) addRunning(via sidecars.Sidecar, sub topicapi.Subscription) {
	i := slices.IndexFunc(s.subscribers, func(known Subscriber) bool { return known.AppID == via.AppID && known.is(&sub) })
	if i < 0 {
		i, s.subscribers = len(s.subscribers), append(s.subscribers, Subscriber{AppID: via.AppID, Subscription: sub})
	} else {
		s.subscribers[i].Dropped += sub.Dropped
	}
	s.subscribers[i].Instances++
	s.subscribers[i].via = append(s.subscribers[i].via, via)
}

// addStopped adds the subscribers that only the broker knows. One sidecar that sees all topics is enough for that.
func (s *inventory) addStopped(ctx context.Context, refs []brokerRef) {
	if i := slices.IndexFunc(refs, func(a brokerRef) bool { return a.Inspectable && !a.Scoped }); i >= 0 {
		refs = refs[i : i+1]
	}
	for _, a := range refs {
		if !a.Inspectable {
			continue
		}
		l, err := sidecars.Ask(ctx, a.via, func(c sidecarapi.Client) (topicapi.Listing, error) { return c.Topics(ctx, a.Name, s.Topic) })
		if len(refs) == 1 || !errors.Is(err, sidecars.ErrTerminating) {
			s.err = errors.Join(s.err, err)
		}
		for _, sub := range l.Subscriptions {
			if !slices.ContainsFunc(s.subscribers, func(known Subscriber) bool { return known.is(&sub) }) {
				s.subscribers = append(s.subscribers, Subscriber{AppID: sub.Consumer, Subscription: sub, via: []sidecars.Sidecar{a.via}})
			}
		}
	}
}
