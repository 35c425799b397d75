package workflowapi_test

import (
	"net/url"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/protocol/workflowapi"
)

func FuzzParseQuery(f *testing.F) {
	f.Add("status=running&name=a&limit=7&token=x&createdAfter=2026-01-02T11:00:00.5Z")
	f.Add("key=a%26b+%25%0A&idPrefix=%C3%BC")
	f.Add("limit=0")
	f.Add("reindex=1")
	f.Add("reindex=please")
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

func TestAFilterThatWouldSelectOtherTenantsIsRefused(t *testing.T) {
	for _, text := range []string{"key=", "idPrefix", "key=a&key=b"} {
		v, err := url.ParseQuery(text)
		require.NoError(t, err)
		_, err = workflowapi.ParseQuery(v)
		assert.ErrorContains(t, err, "is empty or repeated", text)
	}
}
