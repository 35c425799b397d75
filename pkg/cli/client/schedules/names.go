package schedules

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/hyperdapr/dapr/pkg/protocol/delayedevent"
	"github.com/hyperdapr/dapr/pkg/protocol/reservedactor"
	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
)

// The kinds of jobs. Each is the first part of a name, and All selects every kind.
const (
	All      = "all"
	App      = "app"
	Actor    = "actor"
	Workflow = reservedactor.Workflow
	Activity = reservedactor.Activity
	// Event is a delayed event.
	Event = "event"
)

// activityReminder is the name of the one reminder that an activity has.
const activityReminder = "run-activity"

// Name returns what users call a job within its namespace, such as app/shop/cleanup.
func Name(k schedulerapi.Key) string {
	if k.ActorType == "" {
		return App + "/" + k.AppID + "/" + k.Name
	}
	switch app, kind, _ := reservedactor.Split(k.Namespace, k.ActorType); {
	case kind == Workflow:
		return Workflow + "/" + app + "/" + k.ActorID + "/" + k.Name
	case kind == reservedactor.Delayed:
		return Event + "/" + app + "/" + k.ActorID + "/" + k.Name
	case kind == Activity && k.Name == activityReminder:
		return Activity + "/" + app + "/" + k.ActorID
	}
	return Actor + "/" + k.ActorType + "/" + k.ActorID + "/" + k.Name
}

// ParseName is the reverse of Name. Its error shows the forms of a name.
func ParseName(namespace, name string) (schedulerapi.Key, error) {
	key := schedulerapi.Key{Namespace: namespace}
	parts := strings.Split(name, "/")
	kind, last := parts[0], len(parts)-1
	if slices.Contains(parts, "") {
		kind = ""
	}
	switch {
	case kind == App && last == 2:
		key.AppID, key.Name = parts[1], parts[2]
	case kind == Actor && last >= 3:
		key.ActorType, key.ActorID, key.Name = parts[1], strings.Join(parts[2:last], "/"), parts[last]
	case kind == Workflow && last >= 3:
		key.ActorType, key.ActorID, key.Name = reservedactor.Type(namespace, parts[1], Workflow), strings.Join(parts[2:last], "/"), parts[last]
	case kind == Event && last == 4:
		key.ActorType, key.ActorID, key.Name = delayedevent.ActorType(namespace, parts[1]), parts[2]+"/"+parts[3], parts[4]
	case kind == Activity && last >= 2:
		key.ActorType, key.ActorID, key.Name = reservedactor.Type(namespace, parts[1], Activity), strings.Join(parts[2:], "/"), activityReminder
	default:
		return key, fmt.Errorf("%q is not the name of a job: write app/APP/JOB, actor/TYPE/ID/REMINDER, workflow/APP/INSTANCE/REMINDER, activity/APP/ID or event/APP/PUBSUB/TOPIC/KEY", name)
	}
	if err := key.Validate(); err != nil {
		return key, fmt.Errorf("%q is not the name of a job: %w", name, err)
	}
	return key, nil
}

// Prefixes returns the prefixes of the keys that a filter selects, such as all or actor/Counter. Each part of a
// filter matches as a whole. A filter for workflows selects their activities too.
func Prefixes(namespace, filter string) ([]string, error) {
	parts := strings.Split(filter, "/")
	kind, rest := parts[0], parts[1:]
	if slices.Contains(parts, "") { // an empty variable in a script must not select more
		kind = ""
	}
	prefix := func(kind schedulerapi.Kind, parts ...string) string {
		return schedulerapi.Prefix(kind, append([]string{namespace}, parts...)...)
	}
	switch {
	case kind == All && len(rest) == 0:
		return []string{prefix(schedulerapi.Reminder), prefix(schedulerapi.Job)}, nil
	case kind == App && len(rest) <= 1:
		return []string{prefix(schedulerapi.Job, rest...)}, nil
	case kind == Actor && (len(rest) == 1 || len(rest) == 2):
		return []string{prefix(schedulerapi.Reminder, rest...)}, nil
	case kind == Event && len(rest) == 1:
		return []string{prefix(schedulerapi.Reminder, delayedevent.ActorType(namespace, rest[0]))}, nil
	case kind == Workflow && len(rest) == 0:
		return []string{delayedevent.ReservedPrefix(namespace)}, nil
	case kind == Workflow && len(rest) <= 2:
		workflows := prefix(schedulerapi.Reminder, append([]string{reservedactor.Type(namespace, rest[0], Workflow)}, rest[1:]...)...)
		activities := prefix(schedulerapi.Reminder, reservedactor.Type(namespace, rest[0], Activity))
		if len(rest) == 2 {
			activities += schedulerapi.Escape(rest[1]) + "::"
		}
		return []string{workflows, activities}, nil
	}
	return nil, fmt.Errorf("%q is not a filter: write all, app, app/APP, actor/TYPE, actor/TYPE/ID, event/APP, workflow, workflow/APP or workflow/APP/INSTANCE", filter)
}

// sparingEvents replaces the prefix of the filter for all workflows if delayed events have it too.
func (s Scheduler) sparingEvents(ctx context.Context, prefixes []string) ([]string, error) {
	if len(prefixes) != 1 {
		return prefixes, nil
	}
	key, _ := schedulerapi.ParseKey(prefixes[0] + schedulerapi.Separator + schedulerapi.Separator) // only its namespace matters
	if prefixes[0] != delayedevent.ReservedPrefix(key.Namespace) {
		return prefixes, nil
	}
	types, err := delayedevent.ReservedTypes(ctx, s.admin, key.Namespace)
	if !slices.ContainsFunc(types, delayedevent.Is) {
		return prefixes, explain(err)
	}
	var narrow []string
	for _, t := range slices.DeleteFunc(types, delayedevent.Is) {
		narrow = append(narrow, schedulerapi.Prefix(schedulerapi.Reminder, key.Namespace, t.ActorType))
	}
	return narrow, nil
}
