package doctor

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/cli/client/source"
	"github.com/hyperdapr/dapr/pkg/cli/doctor"
	"github.com/hyperdapr/dapr/pkg/cli/monitor/attention"
	"github.com/hyperdapr/dapr/pkg/protocol/symptom"
)

func TestTheVerdictWaitsForASelfHostedApp(t *testing.T) {
	for name, c := range map[string]struct {
		startsFor, waits time.Duration
		then             attention.App
		want             doctor.Summary
	}{
		"it becomes ready":    {startsFor: 3 * time.Second, waits: 3 * time.Second},
		"it never listens":    {startsFor: symptom.Patience, waits: symptom.Patience, then: attention.App{Down: true}, want: doctor.Summary{Errors: 1}},
		"it keeps restarting": {startsFor: time.Hour, waits: startWait + startPoll, want: doctor.Summary{Infos: 1}},
	} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			found := awaitStarts(t.Context(), func(context.Context) []doctor.Finding {
				app := c.then
				if time.Since(began) < c.startsFor {
					app = attention.App{Starting: true}
				}
				return outages([]attention.App{app}, source.Source{})
			})
			require.Equal(t, c.want, doctor.Summarize(found), name)
			require.Equal(t, c.waits, time.Since(began), name)
		})
	}
}
