package digest

import (
	"context"
	"fmt"
	"maps"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/hyperdapr/dapr/pkg/cli/machine/apps"
	"github.com/hyperdapr/dapr/pkg/cli/machine/runner"
	"github.com/hyperdapr/dapr/pkg/cli/sidecarapi"
	"github.com/hyperdapr/dapr/pkg/protocol/instances"
	"github.com/hyperdapr/dapr/pkg/protocol/symptom"
	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/system/environ"
	"github.com/hyperdapr/dapr/pkg/text/nearest"
)

// This file has the checks that one sidecar cannot make, or that need the registry.

const (
	// subscribeTime is how long after a topic's first event its subscribers are looked up. They may still be starting.
	subscribeTime = 2 * time.Second
	// lookupTimeout limits the requests for the subscriptions of all sidecars.
	lookupTimeout = 3 * time.Second
)

// running returns the sidecars on this machine, also those of other runs.
func running(app *runner.RunOptions) []instances.Instance {
	all, _ := instances.List(app.Layout.Instances()) // the run has warned of a registry that does not work
	return all
}

// isNews reports whether a symptom is a mistake whose failures were not shown when they happened.
func (d *Digest) isNews(app *runner.RunOptions, s symptom.Symptom) bool {
	switch s.Kind {
	case symptom.Calls, symptom.Actor, symptom.Reminders, symptom.Activity, symptom.Jobs, symptom.Refused, symptom.Logged, symptom.Dropped:
		return false
	case symptom.Scope:
		return d.app(s.Name) == nil && !slices.ContainsFunc(running(app), func(i instances.Instance) bool { return i.AppID == s.Name })
	default:
		return true
	}
}

// hasAbsentApp reports whether an app of the run is starting, or has just missed a call. That may be why an activity of
// another app has failed, but the error cannot tell: it has passed through the activity's code and its SDK.
func (d *Digest) hasAbsentApp(app *runner.RunOptions) bool {
	d.mu.Lock()
	hasMissedCall := time.Since(d.unreached) < echoTime
	d.mu.Unlock()
	return hasMissedCall || slices.ContainsFunc(running(app), func(i instances.Instance) bool {
		isOwn := i.Extended[instances.KeyCLIPID] == strconv.Itoa(os.Getpid())
		history := apps.HistoryOf(i)
		return isOwn && i.AppID != app.AppID && history.IsStarting(time.Now())
	})
}

// suggestApp asks whether an unknown ID means an app of the run, or returns "".
func (d *Digest) suggestApp(id string) string {
	if id == "" || d.app(id) != nil {
		return ""
	}
	var ids []string
	for _, o := range d.apps {
		ids = append(ids, o.AppID)
	}
	return strings.TrimPrefix(nearest.Hint(id, ids), "; ")
}

// missingDefaults returns the defaults that an app lacks, each with the reason.
func missingDefaults(app *runner.RunOptions) map[instances.Default]string {
	for _, i := range running(app) {
		if i.AppID == app.AppID {
			return i.Settings.Off
		}
	}
	return nil
}

// explainActorStore says why an app lacks the default store for actors and workflows, if it does.
func (d *Digest) explainActorStore(app *runner.RunOptions) {
	if why := missingDefaults(app)[instances.DefaultActorState]; why != "" {
		d.show(problem{app: app.AppID, text: why, group: why, isHint: true, isOfFile: true})
	}
}

// checkDefaults hints that an app's own resources have left it without both a broker and an actor store. Its sidecar
// does not ask such an app for its subscriptions and actors, so nobody knows whether it needs them.
func (d *Digest) checkDefaults(app *runner.RunOptions) {
	off := missingDefaults(app)
	if app.AppPort > 0 && off[instances.DefaultActorState] != "" && off[instances.DefaultPubSub] != "" {
		text := "actors, workflows and topics are off: " + off[instances.DefaultPubSub]
		d.show(problem{app: app.AppID, text: text, group: text, isHint: true, isOfFile: true})
	}
}

// checkConfiguration warns of a Configuration among an app's resources that no app uses. If the app names another
// one, its user knows how to choose.
func (d *Digest) checkConfiguration(app *runner.RunOptions, path string) {
	var used []string
	for _, o := range d.apps {
		used = append(used, o.Config)
	}
	for _, i := range running(app) {
		used = append(used, i.Settings.Configurations...)
	}
	namesAnother := app.Config != "" && app.Config != app.Layout.Config()
	if !namesAnother && !resource.HasFolder(used, path) {
		text := "the Configuration in " + path + " has no effect, because no app names it: use --config, or configFilePath in a run file"
		d.show(problem{app: app.AppID, text: text, group: text, isOfFile: true})
	}
}

// publication is the first event of an app in a topic.
type publication struct {
	app   *runner.RunOptions
	topic string
	at    time.Time
}

// checkTopics reports the topics that have got an event, but have no subscriber. While an app is starting, it tries
// again for symptom.Patience.
func (d *Digest) checkTopics(ctx context.Context) {
	d.mu.Lock()
	due := slices.DeleteFunc(slices.Clone(d.published), func(p publication) bool { return time.Since(p.at) < subscribeTime })
	d.mu.Unlock()
	if len(due) == 0 {
		return
	}
	subscribers, complete := d.subscribers(ctx, due[0].app)
	if !complete && time.Since(due[0].at) < symptom.Patience {
		return
	}
	d.mu.Lock()
	d.published = d.published[len(due):]
	d.mu.Unlock()
	for _, p := range due {
		if complete && subscribers[p.topic] == "" {
			d.show(ofUnreadTopic(p, subscribers))
		}
	}
}

// subscribers returns an app for each topic that has a subscription. complete is false if there may be more.
func (d *Digest) subscribers(ctx context.Context, publisher *runner.RunOptions) (byTopic map[string]string, complete bool) {
	d.mu.Lock()
	allBegun := !slices.ContainsFunc(d.apps, func(o runner.RunOptions) bool {
		_, begun := d.starting[o.AppID]
		return !begun
	})
	d.mu.Unlock()
	if !allBegun {
		return nil, false
	}
	ctx, cancel := context.WithTimeout(sidecarapi.Untraced(ctx), lookupTimeout)
	defer cancel()
	byTopic = make(map[string]string)
	for _, i := range running(publisher) {
		api := sidecarapi.Of(i)
		api.Token = environ.Get(publisher.Env, "DAPR_API_TOKEN")
		if ready, _, _ := api.Health(ctx); !ready {
			return nil, false
		}
		metadata, err := api.Metadata(ctx)
		if err != nil {
			return nil, false
		}
		for _, s := range metadata.Subscriptions {
			if strings.ContainsAny(s.Topic, "*#+>") { // a broker's wildcard can match any topic
				return nil, false
			}
			needsPort := len(s.Rules) > 0 && strings.HasPrefix(s.Rules[0].Path, "/") && s.Rules[0].Path != "/" // unlike a stream or a target
			if i.AppPort > 0 || !needsPort {
				byTopic[s.Topic] = i.AppID
			}
		}
	}
	return byTopic, true
}

// ofUnreadTopic returns only a hint unless the name looks like a typo, because the subscriber may run elsewhere or later.
func ofUnreadTopic(p publication, subscribers map[string]string) problem {
	topics := slices.Sorted(maps.Keys(subscribers))
	remedy := "a subscriber needs an app port and the pub/sub component, and must subscribe before its server starts to listen, or have a Subscription"
	if near := nearest.Name(p.topic, topics); near != "" {
		remedy = fmt.Sprintf("did you mean %s, to which %s subscribes?", near, subscribers[near])
	}
	return problem{
		app: p.app.AppID, text: "it has published to the topic " + p.topic + ", to which no running app subscribes", details: []string{remedy},
		group: "unread topic", variant: p.topic, isHint: symptom.Meant(p.topic, topics) == "",
	}
}
