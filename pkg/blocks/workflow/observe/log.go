package observe

import (
	"context"
	"fmt"
	"log/slog"
	"strings"

	"github.com/dapr/durabletask-go/api/protos"

	"github.com/hyperdapr/dapr/pkg/text/printable"
)

// maxLogged limits an instance's id and its workflow's name in the log, in characters.
const maxLogged = 256

// logEnd writes the line that tools wait for, such as the tests of Dapr Agents. They match its words, so keep them.
func (o *Observer) logEnd(e *protos.ExecutionStartedEvent, status protos.OrchestrationStatus) {
	if o.o.Log == nil || !o.o.Log.Enabled(context.Background(), slog.LevelInfo) {
		return
	}
	o.o.Log.Info(fmt.Sprintf("Workflow Actor %s: workflow completed with status '%s' workflowName %s",
		quoted(e.GetWorkflowInstance().GetInstanceId()), status, quoted(e.GetName())))
}

// quoted puts a user's text in single quotes that it cannot close. The logger escapes control characters.
func quoted(text string) string {
	short := printable.Cut(text, maxLogged, "…")
	return "'" + strings.ReplaceAll(strings.ReplaceAll(short, `\`, `\\`), "'", `\'`) + "'"
}
