package attention

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/cli/client/source"
	"github.com/hyperdapr/dapr/pkg/cli/monitor/traffic"
	"github.com/hyperdapr/dapr/pkg/cli/sidecarapi/addressed"
	"github.com/hyperdapr/dapr/pkg/protocol/symptom"
	"github.com/hyperdapr/dapr/pkg/protocol/topicapi"
)

// expired is a context whose deadline passes when it is canceled.
type expired struct{ context.Context } //nolint:containedctx // it is a context itself

func (c expired) Err() error {
	if c.Context.Err() != nil {
		return context.DeadlineExceeded
	}
	return nil
}

func TestABrokerThatHangsNeedsAttention(t *testing.T) {
	ctx, expire := context.WithCancel(t.Context())
	defer expire()
	sidecar := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasPrefix(r.URL.Path, topicapi.Path) {
			expire()
			<-r.Context().Done()
		}
		_, _ = io.WriteString(w, `{"id": "shop"}`)
	}))
	defer sidecar.Close()
	list, err := addressed.New([]string{sidecar.URL}, "")
	require.NoError(t, err)
	s := System{Running: []traffic.App{{ID: "shop", Sidecars: []traffic.Sidecar{{Asked: true, Report: new(symptom.Report)}}}}}

	found := Topics(expired{ctx}, source.AtAddresses(list, "default"), s)
	require.Len(t, found, 1)
	require.Equal(t, "The topics could not be read in time", found[0].Title)
	require.False(t, found[0].Unknown, "doctor would call it information, and find no problem")
}
