package access_test

import (
	"bytes"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/workflow/access"
	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/telemetry"
)

const policies = `apiVersion: dapr.io/v1alpha1
kind: WorkflowAccessPolicy
metadata: {name: first}
spec:
  rules:
    - callers: [{appID: front}, {appID: ops}]
      workflows: [{name: "order-*", operations: [schedule, get]}]
      activities: [{name: charge}]
---
apiVersion: dapr.io/v1alpha1
kind: WorkflowAccessPolicy
metadata: {name: second}
spec: {rules: [{callers: [{appID: ops}], workflows: [{name: "*", operations: [purge]}]}]}
`

func settings(t *testing.T, documents string) *resource.Settings {
	t.Helper()
	all, err := resource.Parse("policies.yaml", []byte(documents))
	require.NoError(t, err)
	return &resource.Settings{Resources: all}
}

func TestDecisions(t *testing.T) {
	p := access.New(access.Options{AppID: "shop", MTLS: true, Log: telemetry.Discard()})
	require.NoError(t, p.Activity("stranger", "charge", nil), "without a policy")
	require.NoError(t, p.Apply(t.Context(), settings(t, policies)))
	for call, allowed := range map[string]bool{
		"front schedule order-1": true, "ops get order-": true, "ops purge a/b": true, "ops purge ": true, "shop terminate order-1": true,
		"front purge order-1": false, "front schedule Order-1": false, "front schedule charge": false, "front get ": false,
		"ops terminate order-1": false, "stranger get order-1": false, " get order-1": false, "ops  order-1": false,
	} {
		words := strings.Split(call, " ")
		assert.Equal(t, allowed, p.Workflow(words[0], words[1], words[2], nil) == nil, call)
	}
	assert.NoError(t, p.Activity("front", "charge", nil))
	assert.ErrorIs(t, p.Activity("ops", "order-1", nil), access.ErrDenied)
	var about runtimev1.GetMetadataResponse
	p.Describe(&about)
	assert.Len(t, about.GetWorkflowAccessPolicies(), 2)

	require.NoError(t, p.Apply(t.Context(), settings(t, "")))
	assert.False(t, p.Restricts("stranger"))
}

func TestAPolicyWithAMistakeAllowsNothing(t *testing.T) {
	var log bytes.Buffer
	p := access.New(access.Options{AppID: "shop", MTLS: true, Log: slog.New(slog.NewTextHandler(&log, nil))})
	set := &resource.Settings{Mistakes: []*resource.Error{{Kind: resource.KindComponent, Name: "store"}}}
	require.NoError(t, p.Apply(t.Context(), set))
	require.NoError(t, p.Activity("front", "charge", nil))

	set.Mistakes = append(set.Mistakes, &resource.Error{Kind: resource.KindWorkflowAccessPolicy, Name: "typo"})
	for range 2 {
		require.NoError(t, p.Apply(t.Context(), set))
	}
	require.ErrorIs(t, p.Activity("front", "charge", nil), access.ErrDenied)
	require.NoError(t, p.Activity("shop", "charge", nil))
	require.Equal(t, 1, strings.Count(log.String(), "failed validation"))
}

func TestUnprovenCallersMakeNoTimeSeries(t *testing.T) {
	var log bytes.Buffer
	metrics := telemetry.NewMetrics("")
	p := access.New(access.Options{AppID: "shop", Metrics: metrics, Log: slog.New(slog.NewTextHandler(&log, nil))})
	require.NoError(t, p.Apply(t.Context(), settings(t, policies)))
	require.Contains(t, log.String(), "turn mTLS on")
	require.NoError(t, p.Activity("front", "charge", nil))
	require.Error(t, p.Activity("a", "charge", nil))
	require.Error(t, p.Activity("b", "charge", nil))

	page := httptest.NewRecorder()
	metrics.Handler().ServeHTTP(page, httptest.NewRequest(http.MethodGet, "/", nil))
	assert.Contains(t, page.Body.String(), `dapr_runtime_workflow_acl_action_allowed_total{operation="schedule",src_app_id="front",type="activity"} 1`)
	assert.Contains(t, page.Body.String(), `dapr_runtime_workflow_acl_action_denied_total{operation="schedule",src_app_id="",type="activity"} 2`)
}
