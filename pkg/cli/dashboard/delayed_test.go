package dashboard

import (
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/cli/client/delayedevents"
	"github.com/hyperdapr/dapr/pkg/cli/client/source"
	"github.com/hyperdapr/dapr/pkg/cli/layout"
	"github.com/hyperdapr/dapr/pkg/cli/monitor/attention"
	"github.com/hyperdapr/dapr/pkg/protocol/testapi"
	"github.com/hyperdapr/dapr/pkg/protocol/topicapi"
)

func TestEventsOfAKeptTestRunAreNotOverdue(t *testing.T) {
	src := source.Source{Layout: layout.Layout{Root: t.TempDir()}}
	late := delayedevents.Topic{Instances: 1, Delayed: topicapi.Delayed{Next: time.Now().Add(-time.Hour)}}
	require.Contains(t, attention.WhyOverdue(src, late), "has been due for 1h")
	require.NoError(t, os.MkdirAll(testapi.KeptAppsFolder(src.Layout.Root), 0o700))
	require.Empty(t, attention.WhyOverdue(src, late))
}
