package workflow

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestRoles(t *testing.T) {
	var (
		noWorker = standbyFacts{}
		noTables = standbyFacts{Connected: true}
		alone    = standbyFacts{Connected: true, Known: true}
		awaited  = standbyFacts{Connected: true, Known: true, Awaited: true}
		replaced = standbyFacts{Connected: true, Known: true, Awaited: true, ReadyElsewhere: true}
		busy     = standbyFacts{Connected: true, Known: true, Busy: true, ReadyElsewhere: true}
	)
	const held, lastResort = roleHeld, roleLastResort
	type step struct {
		second int64
		facts  standbyFacts
		want   workerRole
	}
	for name, steps := range map[string][]step{
		"work waits for the start":         {{0, noWorker, held}, {100, alone, held}, {129, alone, held}, {130, alone, lastResort}, {131, replaced, held}},
		"the app awaits a workflow":        {{0, noWorker, held}, {1, awaited, lastResort}, {2, alone, lastResort}},
		"the ready replica restarts":       {{0, replaced, held}, {100, alone, held}, {120, replaced, held}, {140, alone, held}},
		"placement restarts":               {{0, replaced, held}, {1, alone, held}, {2, noTables, held}, {100, noTables, held}, {101, alone, held}},
		"the app crashes in a loop":        {{0, noWorker, held}, {1, alone, held}, {20, noWorker, held}, {40, alone, held}},
		"the only replica turns unhealthy": {{0, alone, lastResort}, {1, noTables, lastResort}},
		"running activities finish":        {{0, busy, roleFinishing}, {100, busy, roleFinishing}, {101, replaced, held}, {102, busy, held}},
	} {
		t.Run(name, func(t *testing.T) {
			var status standbyStatus
			for _, s := range steps {
				status = status.Next(s.facts, time.Unix(s.second, 0))
				require.Equal(t, s.want, status.Role, "second %d", s.second)
			}
		})
	}
}
