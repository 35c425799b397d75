package apifilter_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/runtime/apifilter"
)

func TestAllows(t *testing.T) {
	var (
		getState   = apifilter.Operation{Protocol: apifilter.HTTP, Group: "state", Version: "v1", Path: "/v1.0/state/{store}/{key}"}
		queryState = apifilter.Operation{Protocol: apifilter.HTTP, Group: "state", Version: "v1alpha1", Path: "/v1.0-alpha1/state/{store}/query"}
		bulk       = apifilter.Operation{Protocol: apifilter.HTTP, Group: "publish", Version: "v1", Path: "/v1.0/publish/bulk/{pubsub}/{topic...}"}
		publish    = apifilter.Operation{Protocol: apifilter.HTTP, Group: "publish", Version: "v1", Path: "/v1.0/publish/{pubsub}/{topic...}"}
		fallback   = apifilter.Operation{Protocol: apifilter.HTTP, Group: "invoke", Version: "v1"}
		grpcState  = apifilter.Operation{Protocol: apifilter.GRPC, Group: "state", Version: "v1"}
	)
	type rules = []apifilter.Rule
	for _, tc := range []struct {
		name            string
		allowed, denied rules
		op              apifilter.Operation
		want            bool
	}{
		{"no lists", nil, nil, getState, true},
		{"allowed by group", rules{{Name: "state", Version: "v1"}}, nil, getState, true},
		{"allowed by group, written as in the path", rules{{Name: "state", Version: "v1.0", Protocol: "grpc"}}, nil, grpcState, true},
		{"another version", rules{{Name: "state", Version: "v1"}}, nil, queryState, false},
		{"another version, written as in the path", rules{{Name: "state", Version: "v1.0"}}, nil, queryState, false},
		{"alpha as in the path", rules{{Name: "state", Version: "v1.0-alpha1"}}, nil, queryState, true},
		{"every version", rules{{Name: "state"}}, nil, queryState, true},
		{"another group", rules{{Name: "secrets", Version: "v1"}}, nil, getState, false},
		{"a prefix of a group's name is not the group", rules{{Name: "stat", Version: "v1.0"}}, nil, getState, false},
		{"by path", rules{{Name: "publish/bulk", Version: "v1.0"}}, nil, bulk, true},
		{"by path, other operation", rules{{Name: "publish/bulk", Version: "v1.0"}}, nil, publish, false},
		{"by whole path", rules{{Name: "v1.0/publish/bulk"}}, nil, bulk, true},
		{"by path, with the version of a group", rules{{Name: "publish/bulk", Version: "v1"}}, nil, bulk, true},
		{"by path, another version", rules{{Name: "publish/bulk", Version: "v1alpha1"}}, nil, bulk, false},
		{"by path, every version", rules{{Name: "/Publish/bulk/"}}, nil, bulk, true},
		{"a whole path is also a group", nil, rules{{Name: "v1.0/invoke"}}, fallback, false},
		{"allow list for the other protocol only", rules{{Name: "secrets", Version: "v1", Protocol: "grpc"}}, nil, getState, true},
		{"denied", nil, rules{{Name: "state", Version: "v1"}}, getState, false},
		{"denied on the other protocol", nil, rules{{Name: "state", Version: "v1", Protocol: "grpc"}}, getState, true},
		{"denied wins", rules{{Name: "state", Version: "v1"}}, rules{{Name: "state", Version: "v1"}}, getState, false},
		{"case does not matter", rules{{Name: "State", Version: "V1", Protocol: "HTTP"}}, nil, getState, true},
		{"the empty rule names nothing", nil, rules{{}}, getState, true},
	} {
		t.Run(tc.name, func(t *testing.T) {
			require.Equal(t, tc.want, apifilter.Filter{Allowed: tc.allowed, Denied: tc.denied}.Allows(tc.op))
		})
	}
}

func TestValidate(t *testing.T) {
	api := []apifilter.Operation{
		{Protocol: apifilter.HTTP, Group: "state", Version: "v1", Path: "/v1.0/state/{store}/{key}"},
		{Protocol: apifilter.HTTP, Group: "state", Version: "v1alpha1", Path: "/v1.0-alpha1/state/{store}/query"},
		{Protocol: apifilter.HTTP, Group: "publish", Version: "v1", Path: "/v1.0/publish/bulk/{pubsub}/{topic...}"},
		{Protocol: apifilter.GRPC, Group: "subscribe", Version: "v1alpha1"},
	}
	const nothing = "spec.api.denied[0] denies nothing"
	for _, tc := range []struct {
		rule apifilter.Rule
		want string
	}{
		{apifilter.Rule{Name: "state", Version: "v1", Protocol: "http"}, ""},
		{apifilter.Rule{Name: "state", Version: "v1.0-alpha1"}, ""},
		{apifilter.Rule{Name: "publish/bulk", Version: "v1.0"}, ""},
		{apifilter.Rule{Name: "v1.0/publish/bulk"}, ""},
		{apifilter.Rule{Name: "Subscribe", Protocol: "GRPC"}, ""},
		{apifilter.Rule{Name: "actors/reminders", Version: "v1"}, ""},
		{apifilter.Rule{Name: "sate", Version: "v1"}, `spec.api.denied[0].name: "sate" is unknown; did you mean "state"?`},
		{apifilter.Rule{Name: "v1.0/publsh"}, `spec.api.denied[0].name: "publsh" is unknown; did you mean "publish"?`},
		{apifilter.Rule{Name: "state", Version: "v7"}, `spec.api.denied[0].version: "v7" is unknown`},
		{apifilter.Rule{Name: "state", Protocol: "gprc"}, `spec.api.denied[0].protocol: "gprc" is unknown; did you mean "grpc"?`},
		{apifilter.Rule{}, `spec.api.denied[0].name: "" is unknown`},
		{apifilter.Rule{Name: "publish/blk"}, nothing},
		{apifilter.Rule{Name: "state/{store}"}, nothing},
		{apifilter.Rule{Name: "publish", Version: "v1alpha1"}, nothing},
		{apifilter.Rule{Name: "publish/bulk", Protocol: "grpc"}, nothing},
	} {
		t.Run(tc.rule.Name+tc.rule.Version+tc.rule.Protocol, func(t *testing.T) {
			err := apifilter.Filter{Denied: []apifilter.Rule{tc.rule}}.Validate(api, []string{"actors"})
			if tc.want == "" {
				require.NoError(t, err)
				return
			}
			require.ErrorContains(t, err, tc.want)
		})
	}
	require.NoError(t, apifilter.Filter{Allowed: []apifilter.Rule{{Name: "publish", Version: "v1alpha1"}}}.Validate(api, nil))
}

func TestWiden(t *testing.T) {
	overHTTP := apifilter.Operation{Protocol: apifilter.HTTP, Group: "jobs", Version: "v1", Path: "/v1.0/jobs/{name}"}
	overGRPC := apifilter.Operation{Protocol: apifilter.GRPC, Group: "jobs", Version: "v1"}
	given := apifilter.Filter{Denied: []apifilter.Rule{{Name: "jobs", Version: "v1beta1", Protocol: "http"}}}
	f, warnings := given.Widen([]apifilter.Operation{overHTTP, overGRPC}, []string{"jobs"})
	require.Len(t, warnings, 1)
	require.False(t, f.Allows(overHTTP))
	require.True(t, f.Allows(overGRPC))
	require.True(t, given.Allows(overHTTP))

	_, warnings = f.Widen([]apifilter.Operation{overHTTP}, []string{"jobs"})
	require.Empty(t, warnings)
}
