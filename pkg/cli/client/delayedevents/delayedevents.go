// Package delayedevents counts, lists and cancels the events that apps have published for later. It asks the sidecars of
// an app or, if none runs, the scheduler.
package delayedevents

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/cli/client/sidecars"
	"github.com/hyperdapr/dapr/pkg/cli/client/source"
	"github.com/hyperdapr/dapr/pkg/cli/client/topics"
	"github.com/hyperdapr/dapr/pkg/cli/sidecarapi"
	"github.com/hyperdapr/dapr/pkg/protocol/delayedevent"
	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
	"github.com/hyperdapr/dapr/pkg/protocol/topicapi"
)

// schedulerTimeout limits each use of the scheduler, with the connection to it.
const schedulerTimeout = 30 * time.Second

// countTimeout is shorter, because a listing is still of use without the scheduler.
const countTimeout = 10 * time.Second

// Topic has the delayed events of one app for one topic. The JSON names are a contract with the tools that read them.
type Topic struct {
	// AppID is the publisher.
	AppID string `json:"appId"`
	// Instances counts its sidecars that publish delayed events. With 0, the events wait until one starts.
	Instances int `json:"instances"`
	topicapi.Delayed

	src source.Source
	via sidecars.Sidecar // if there are instances
}

// Listing is the response of List.
type Listing struct {
	// Topics are sorted by component, topic and app.
	Topics []Topic
	// Problems say which sidecars could not count their events.
	Problems []string
	// Unreached says why the events of apps that do not run are not known, or is nil.
	Unreached error
}

// List returns the selected topics that have delayed events. sel.AppID is the publisher. running has the sidecars of the
// source, and may be empty.
func List(ctx context.Context, src source.Source, running sidecars.Set, sel topics.Selection) Listing {
	l := Listing{Topics: []Topic{}}
	running = slices.DeleteFunc(slices.Clone(running), func(s sidecars.Sidecar) bool { return sel.AppID != "" && s.AppID != sel.AppID })
	responses, err := sidecars.AskAll(ctx, running, func(c sidecarapi.Client) (topicapi.Listing, error) { return c.DelayedTopics(ctx, sel.Topic) })
	if err != nil {
		l.Problems = append(l.Problems, err.Error())
	}
	known, runs := make(map[string]bool), make(map[string]bool) // by app
	for i, response := range responses {
		if !response.AppStopped {
			runs[running[i].AppID] = true
		}
		if problem := running[i].AppID + ": " + response.DelayedProblem; response.DelayedProblem != "" && !slices.Contains(l.Problems, problem) {
			l.Problems = append(l.Problems, problem)
		}
		for _, d := range response.Delayed {
			known[running[i].AppID] = true
			l.add(Topic{AppID: running[i].AppID, Instances: 1, Delayed: d, via: running[i]})
		}
	}
	if mayHaveJobs(src) {
		ctx, cancel := context.WithTimeout(ctx, countTimeout)
		defer cancel()
		l.Unreached = useScheduler(ctx, src, func(ctx context.Context, admin schedulerapi.Admin) error {
			return l.addStopped(ctx, src, admin, func(appID string) bool { return !known[appID] && (sel.AppID == "" || sel.AppID == appID) })
		})
	}
	for i, t := range l.Topics {
		if t.Instances == 0 && runs[t.AppID] {
			l.Topics[i].Problem = "the app runs, but its sidecars do not report these events: they do not respond, or are of a release without delayed events"
		}
	}
	l.Topics = slices.DeleteFunc(l.Topics, func(t Topic) bool {
		return sel.PubSub != "" && t.PubSub != sel.PubSub || sel.Topic != "" && t.Topic != sel.Topic
	})
	slices.SortFunc(l.Topics, compare)
	return l
}

func compare(a, b Topic) int {
	return cmp.Or(cmp.Compare(a.PubSub, b.PubSub), cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.AppID, b.AppID))
}

// add merges the responses of replicas, which count the same events but fail on their own.
func (l *Listing) add(t Topic) {
	i := slices.IndexFunc(l.Topics, func(other Topic) bool { return compare(t, other) == 0 })
	if i < 0 {
		l.Topics = append(l.Topics, t)
		return
	}
	l.Topics[i].Instances++
	l.Topics[i].Problem = cmp.Or(l.Topics[i].Problem, t.Problem)
}

func (l *Listing) addStopped(ctx context.Context, src source.Source, admin schedulerapi.Admin, wanted func(appID string) bool) error {
	keys, err := delayedevent.ReservedTypes(ctx, admin, src.Namespace)
	for _, key := range keys {
		appID, ok := delayedevent.AppOf(key)
		if !ok || !wanted(appID) {
			continue
		}
		found, err := delayedevent.ThroughAdmin(admin, src.Namespace, appID).Topics(ctx)
		if err != nil {
			return err
		}
		for _, d := range found {
			l.Topics = append(l.Topics, Topic{AppID: appID, Delayed: d, src: src})
		}
	}
	return err
}

// mayHaveJobs keeps a listing from starting the scheduler of a machine that has never had a job or a delayed event.
func mayHaveJobs(src source.Source) bool { return src.Scheduler != nil && src.Place().MayHaveJobs() }

func useScheduler(ctx context.Context, src source.Source, use func(context.Context, schedulerapi.Admin) error) error {
	ctx, cancel := context.WithTimeout(ctx, schedulerTimeout)
	defer cancel()
	conn, stop, err := src.Scheduler(ctx)
	if err != nil {
		return err
	}
	defer stop()
	if err := use(ctx, schedulerapi.NewAdminClient(conn)); err != nil {
		return fmt.Errorf("the scheduler: %s", status.Convert(err).Message())
	}
	return nil
}

// One returns the only topic of a listing for the topic with the name. If there are several, the error names them.
func (l Listing) One(name string) (Topic, error) {
	switch {
	case len(l.Topics) == 1:
		return l.Topics[0], nil
	case len(l.Topics) == 0 && len(l.Problems) > 0:
		return Topic{}, errors.New(strings.Join(l.Problems, "\n"))
	case len(l.Topics) == 0:
		return Topic{}, fmt.Errorf(`the topic %q has no delayed events; "dapr topics delayed" lists those that have`, name)
	}
	var choices []string
	for _, t := range l.Topics {
		choices = append(choices, fmt.Sprintf("--app-id %s --pubsub %s", t.AppID, t.PubSub))
	}
	return Topic{}, fmt.Errorf("there are several publishers; choose one of: %s", strings.Join(choices, ", "))
}

// Page returns the events that are due first, at most limit, which is from 1 to topicapi.MaxLimit. A key that is not
// empty selects one event.
func (t Topic) Page(ctx context.Context, key string, limit int) (page topicapi.DelayedPage, err error) {
	if t.Instances > 0 {
		return sidecars.Ask(ctx, t.via, func(c sidecarapi.Client) (topicapi.DelayedPage, error) {
			return c.DelayedEvents(ctx, t.PubSub, t.Topic, key, limit)
		})
	}
	err = useScheduler(ctx, t.src, func(ctx context.Context, admin schedulerapi.Admin) error {
		page, err = delayedevent.ThroughAdmin(admin, t.src.Namespace, t.AppID).Page(ctx, t.PubSub, t.Topic, key, limit)
		return err
	})
	return page, err
}

// Cancel removes the events with the keys, or all if there are no keys.
func (t Topic) Cancel(ctx context.Context, keys []string) (done topicapi.Canceled, err error) {
	req := topicapi.Cancel{Topic: t.Topic, Keys: keys, All: len(keys) == 0}
	if t.Instances > 0 {
		return sidecars.Ask(ctx, t.via, func(c sidecarapi.Client) (topicapi.Canceled, error) { return c.CancelDelayed(ctx, t.PubSub, req) })
	}
	err = useScheduler(ctx, t.src, func(ctx context.Context, admin schedulerapi.Admin) error {
		done, err = delayedevent.ThroughAdmin(admin, t.src.Namespace, t.AppID).Cancel(ctx, t.PubSub, req)
		return err
	})
	return done, err
}
