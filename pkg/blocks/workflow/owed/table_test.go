package owed

import (
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

var (
	phaseNames = [phases]string{
		Queued: "queued", Running: "running", Suspended: "suspended", Stalled: "stalled", Terminating: "terminating", Draining: "draining",
		Terminated: "terminated", Completed: "completed", Failed: "failed", Tampered: "tampered", Continued: "continued",
	}
	kindNames = [kinds]string{
		Activity: "activity", Pause: "pause before an attempt", Timer: "timer", Child: "start of a child", Event: "sent event",
		Result: "result for the parent", Slot: "slot in a queue",
	}
	dutyNames = map[Duty]string{Later: "later", Run: "run", Once: "once", Hold: "hold", Await: "await", Drop: "drop"}
)

func TestTheTableIsCompleteAndDocumented(t *testing.T) {
	lines := []string{"| phase | " + strings.Join(kindNames[:], " | ") + " |", strings.Repeat("|---", int(kinds)+1) + "|"}
	for p := Unknown + 1; p < phases; p++ {
		cells := []string{phaseNames[p]}
		for k := range kinds {
			assert.NotZero(t, p.Duty(k), "the cell of phase %d and kind %d is empty", p, k)
			cells = append(cells, dutyNames[p.Duty(k)])
		}
		lines = append(lines, "| "+strings.Join(cells, " | ")+" |")
	}
	page, err := os.ReadFile("../../../../docs/contributing/workflow-engine.md")
	require.NoError(t, err)
	want := strings.Join(lines, "\n") + "\n\n"
	if !strings.Contains(string(page), want) {
		t.Errorf("workflow-engine.md must have this table:\n%s", want)
	}
}
