package workflowapi_test

import (
	"net/url"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/workflowapi"
)

func TestQuerySelects(t *testing.T) {
	noon := time.Date(2026, 1, 2, 12, 0, 0, 0, time.UTC)
	order := workflowapi.Instance{Name: "order", Status: "FAILED", Created: noon}
	for text, want := range map[string]bool{
		"": true, "status=running&status=failed": true, "status=RUNNING": false, "name=order": true, "name=ord": false,
		"createdAfter=2026-01-02T11:00:00Z": true, "createdAfter=2026-01-02T12:00:00Z": false,
		"createdBefore=2026-01-02T13:00:00Z": true, "createdBefore=2026-01-02T12:00:00Z": false,
	} {
		v, err := url.ParseQuery(text)
		require.NoError(t, err)
		q, err := workflowapi.ParseQuery(v)
		require.NoError(t, err)
		assert.Equal(t, want, q.Matches(order), text)
	}
}

func FuzzParseQuery(f *testing.F) {
	f.Add("status=running&name=a&limit=7&token=x&createdAfter=2026-01-02T11:00:00.5Z")
	f.Add("limit=0")
	f.Add("createdBefore=yesterday")
	f.Fuzz(func(t *testing.T, text string) {
		v, _ := url.ParseQuery(text)
		q, err := workflowapi.ParseQuery(v)
		if err != nil {
			assert.Contains(t, err.Error(), ": use ")
			return
		}
		again, err := workflowapi.ParseQuery(q.Values())
		require.NoError(t, err)
		assert.Equal(t, q.Values(), again.Values())
		assert.True(t, q.Limit >= 1 && q.Limit <= workflowapi.MaxLimit)
	})
}
