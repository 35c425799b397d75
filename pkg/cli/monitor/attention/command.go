package attention

import (
	"cmp"

	"github.com/hyperdapr/dapr/pkg/cli/client/source"
	"github.com/hyperdapr/dapr/pkg/protocol/topicapi"
)

// Command returns the command line that shows the details.
func (i Item) Command(src source.Source) string {
	p, q := i.Place, i.Values()
	command := func(words string, operands []string, flags ...string) string {
		return source.CommandFor(src, source.CommandArguments(words, operands, flags...)...)
	}
	topic, subscriber := []string{q["topic"]}, []string{"--app-id", q["app"], "--pubsub", q["pubsub"]}
	switch {
	case i.NoSuchApp:
		return source.PlainCommand(src, "list")
	case i.exit.Container != "": // It may be any container of the pod.
		return source.KubectlCommand(src, i.exit.LogArguments()...)
	case p.View == "app", p.View == "logs":
		return command("logs", nil, "--app-id", q["id"])
	case p.View == "traces": // not every place keeps traces
		return command("logs", nil, "--app-id", cmp.Or(i.Callee, q["app"]))
	case p.View == "workflow":
		return command("workflow explain", []string{q["id"]}, "--app-id", q["app"])
	case p.View == "workflows":
		return command("workflow list", nil, "--app-id", q["app"], "--filter-name", q["name"], "--filter-status", q["status"])
	case p.View != "events":
		return source.PlainCommand(src, "doctor")
	case q["topic"] == "":
		return command("topics", nil)
	case q["of"] == OfDelayed:
		return command("topics delayed", topic, subscriber...)
	case q["of"] == topicapi.DeadLetters:
		return command("topics peek --dead-letters", topic, subscriber...)
	}
	return command("topics peek", topic, subscriber...)
}
