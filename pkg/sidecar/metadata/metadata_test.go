package metadata

import (
	"strconv"
	"strings"
	"testing"

	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/system/version"
)

func TestExtendedMetadataIsLimited(t *testing.T) {
	e := new(Extended)
	require.ErrorContains(t, e.set("", "v"), "the metadata key is empty")
	require.ErrorContains(t, e.set(strings.Repeat("k", 257), "v"), "the metadata key has 257 bytes; the limit is 256")
	require.ErrorContains(t, e.set("k", strings.Repeat("v", 64<<10+1)), `the value of metadata "k" has 65537 bytes; the limit is 65536`)
	for n := range 100 {
		require.NoError(t, e.set(strconv.Itoa(n), "v"))
	}
	require.ErrorContains(t, e.set("one more", "v"), `metadata "one more" is not set, because there are 100 keys already`)
	require.NoError(t, e.set("7", "new"), "known keys can still change")
	require.Len(t, e.all(), 100)
	require.Equal(t, "new", e.all()["7"])
}

// Dapr Agents refuses a sidecar unless daprRuntimeVersion is "edge", or from 1.16 and below 2. The JavaScript SDK
// refuses jobs unless runtimeVersion is recent enough.
func TestVersions(t *testing.T) {
	e := new(Extended)
	require.NoError(t, e.set("daprRuntimeVersion", "0.1.0"))
	got := New(func() *runtimev1.GetMetadataResponse { return new(runtimev1.GetMetadataResponse) }, e).get()
	require.Equal(t, "1.19.0", got.GetRuntimeVersion())
	require.Equal(t, map[string]string{"daprRuntimeVersion": "1.19.0", "implementationVersion": version.Version()}, got.GetExtendedMetadata())
}

func TestJSON(t *testing.T) {
	type (
		response = runtimev1.GetMetadataResponse
		rules    = runtimev1.PubsubSubscriptionRules
	)
	for name, tt := range map[string]struct {
		res  *response
		want string
	}{
		"empty": {&response{}, `{}`},
		"no actors": {
			&response{Id: "a", ActorRuntime: &runtimev1.ActorRuntime{RuntimeStatus: runtimev1.ActorRuntime_DISABLED, Placement: "placement: disconnected"}},
			`{"id":"a","actorRuntime":{"hostReady":false,"runtimeStatus":"DISABLED","placement":"placement: disconnected"}}`,
		},
		"actors that start": {&response{ActorRuntime: &runtimev1.ActorRuntime{}}, `{"actorRuntime":{"hostReady":false,"runtimeStatus":"INITIALIZING"}}`},
		"actors that run": {
			&response{ActorRuntime: &runtimev1.ActorRuntime{RuntimeStatus: runtimev1.ActorRuntime_RUNNING, HostReady: true}},
			`{"actorRuntime":{"runtimeStatus":"RUNNING","hostReady":true}}`,
		},
		"rules": {
			&response{Subscriptions: []*runtimev1.PubsubSubscription{
				{Topic: "a", Rules: &rules{Rules: []*runtimev1.PubsubSubscriptionRule{{Match: `x < 1 && y == "]}"`, Path: "/x"}, {Path: "/"}}}},
				{Metadata: map[string]string{"rules": "r"}, Rules: &rules{}, Type: runtimev1.PubsubSubscriptionType_DECLARATIVE},
				{Topic: "c", DeadLetterTopic: "dead"},
			}},
			`{"subscriptions":[{"topic":"a","rules":[{"match":"x < 1 && y == \"]}\"","path":"/x"},{"path":"/"}],"deadLetterTopic":""},` +
				`{"metadata":{"rules":"r"},"rules":{},"deadLetterTopic":"","type":"DECLARATIVE"},{"topic":"c","deadLetterTopic":"dead"}]}`,
		},
		"no workers": {&response{Id: "a", Workflows: &runtimev1.MetadataWorkflows{}}, `{"id":"a"}`},
		"workers":    {&response{Workflows: &runtimev1.MetadataWorkflows{ConnectedWorkers: 2}}, `{"workflows":{"connectedWorkers":2}}`},
		"text": {
			&response{ExtendedMetadata: map[string]string{"b": "<ü>\u2028\n", "actorRuntime": "{"}},
			`{"extended":{"actorRuntime":"{","b":"<ü>\u2028\n"}}`,
		},
	} {
		t.Run(name, func(t *testing.T) {
			got, err := marshal(tt.res)
			require.NoError(t, err)
			require.Equal(t, tt.want, string(got))
		})
	}
}
