package attention

import (
	"strings"

	"github.com/hyperdapr/dapr/pkg/cli/client/schedules"
	"github.com/hyperdapr/dapr/pkg/cli/client/source"
	"github.com/hyperdapr/dapr/pkg/protocol/symptom"
)

// howToDrop returns a sentence with the command that drops the work which a symptom keeps waiting, or "". It goes at the
// end of an item's text.
func (s System) howToDrop(app string, one symptom.Symptom) string {
	switch {
	case one.Kind == symptom.Events && one.Topic != "" && s.row(app).canPurge(one.Name):
		return s.howToPurge(app, one.Name, one.Topic)
	case one.Kind == symptom.Jobs:
		return s.howToDeleteFailing("jobs", schedules.App+"/"+app)
	case one.Kind == symptom.Reminders:
		return s.howToDeleteFailing("reminders", schedules.Actor+"/"+one.Name)
	}
	return ""
}

// canPurge reports whether "dapr topics purge" supports a broker of the app, or may do so.
func (a App) canPurge(pubsub string) bool {
	for _, sidecar := range a.Sidecars {
		for _, c := range sidecar.Metadata.Components {
			if c.Name == pubsub && strings.HasPrefix(c.Type, "pubsub.") {
				return c.Type == "pubsub.jetstream" || c.Type == "pubsub.redis"
			}
		}
	}
	return true
}

func (s System) howToPurge(app, pubsub, topic string) string {
	args := source.CommandArguments("topics purge", []string{topic}, "--app-id", app, "--pubsub", pubsub)
	return after(". To drop all waiting events: ", source.CommandFor(s.Source, args...))
}

func (s System) howToUnsubscribe(app, pubsub, topic string) string {
	args := source.CommandArguments("topics unsubscribe", []string{topic}, "--app-id", app, "--pubsub", pubsub)
	return after(". If the subscriber is gone for good: ", source.CommandFor(s.Source, args...))
}

func (s System) howToDeleteFailing(noun, filter string) string {
	args := source.CommandArguments("scheduler delete-all --failing", []string{filter})
	return after(". To delete the failing "+noun+": ", source.CommandFor(s.Source, args...))
}
