package attention

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/hyperdapr/dapr/pkg/cli/client/source"
	"github.com/hyperdapr/dapr/pkg/cli/machine/apps"
	"github.com/hyperdapr/dapr/pkg/cli/monitor/traffic"
)

func TestTheHistoryJudgesAnAppBesideAnOldSidecar(t *testing.T) {
	now := time.Now()
	const starting, crashLoop = "Starting", "Crash loop"
	soon := now.Add(time.Hour)
	for name, c := range map[string]struct {
		history apps.History
		phase   source.Phase
		unready string
		label   string
		isDown  bool
	}{
		"a restart":               {history: apps.History{Started: now, Due: soon}, label: starting},
		"a long build":            {history: apps.History{Started: longAgo, Due: soon}, unready: "no app", label: starting},
		"up before its sidecar":   {history: apps.History{Started: now, Due: soon, Up: true}, unready: "no app", label: starting},
		"the delay after a crash": {history: apps.History{Due: soon, Failures: 1}, phase: source.Exited, label: starting},
		"a crash under watch":     {history: apps.History{Failures: 1}, phase: source.Exited, label: "Exited with code 1", isDown: true},
		"it never listens":        {history: apps.History{Started: longAgo, Due: longAgo}, label: "Not ready", isDown: true},
		"between two crashes":     {history: apps.History{Started: now, Due: soon, Up: true, Failures: 2, Probation: time.Hour}, label: crashLoop, isDown: true},
		"long after a crash loop": {history: apps.History{Started: longAgo, Due: longAgo, Up: true, Failures: 9, Probation: time.Minute}, label: "Healthy"},
	} {
		sidecar := traffic.Sidecar{Replica: source.Replica{Started: longAgo, History: c.history, Phase: c.phase, ExitCode: 1}, Asked: true, Unready: c.unready}
		app := NewApp(traffic.App{ID: "shop", Sidecars: []traffic.Sidecar{sidecar}}, now)
		assert.Equal(t, c.label, app.Health.Label(), name)
		assert.Equal(t, c.isDown, app.Down, name)
		assert.Equal(t, c.label == starting, app.Starting, name)
	}
}
