package trace

import (
	"slices"

	"github.com/hyperdapr/dapr/pkg/cli/monitor/tracetree"
	"github.com/hyperdapr/dapr/pkg/telemetry/zipkin"
)

// longestTurn is the number of characters of a message that the tree shows.
const longestTurn = 200

// describeCall returns the tokens of a call of a model or a tool, and its last message with the response. Both are empty
// for any other span.
func describeCall(s zipkin.Span) (usage string, said []string) {
	call := tracetree.CallOf(s)
	if call == nil {
		return "", nil
	}
	if usage = call.Usage(); usage != "" {
		usage = "  (" + usage + ")"
	}
	content := call.Read()
	for _, turn := range slices.Concat(content.Latest[max(len(content.Latest)-1, 0):], content.Output) {
		said = append(said, turn.Brief(longestTurn))
	}
	if len(said) == 0 && content.Note != "" {
		said = []string{content.Note}
	}
	return usage, said
}
