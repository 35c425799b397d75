package sidecar

import (
	"context"
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/resource/valuecheck"
)

func TestLintGetsTheChecksOfTheBlocks(t *testing.T) {
	ask := func(_ context.Context, requests []valuecheck.Request) ([]string, error) {
		response, err := checkDocument(requests[0].Document)
		return []string{response}, err
	}
	const subscription = "{pubsubname: p, topic: t, route: /a, metadata: {%s}}"
	for _, tt := range []struct{ kind, spec, want string }{
		{"Configuration", "{api: {denied: [{name: state, version: v1}]}, metrics: {http: {pathMatching: ['/a/{id}']}}}", "^$"},
		{"Configuration", "{api: {denied: [{name: sate, version: v1}]}}", `^a.yaml:4: spec.api.denied\[0\].name: "sate" is unknown; did you mean "state"`},
		{"Configuration", "{api: {denied: [{name: state, version: v1beta1}]}}", `^a.yaml:4: spec.api.denied\[0\]: denies nothing`},
		{"Configuration", "{api: {denied: [{name: actors/none}]}}", `^warning: .*denied\[0\]: matches no operation`},
		{"Configuration", "{metric: {http: {pathMatching: [orders]}}}", "pathMatching: .*does not begin with /"},
		{"Resiliency", "{policies: {timeouts: {t: 1s}, retries: {r: {policy: constant, duration: 0s, maxRetries: 0}}, circuitBreakers: {c: {timeout: 1m}}}}", "^$"},
		{"Resiliency", "{policies: {retries: {r: {policy: constant, matching: {httpStatusCodes: 5xx}}}}}", "^a.yaml:4: spec.policies.retries.r.matching.httpStatusCodes: "},
		{"Resiliency", "{policies: {circuitBreakers: {c: {trip: failures > 3}}}}", "^a.yaml:4: spec.policies.circuitBreakers.c.trip: "},
		{"Subscription", fmt.Sprintf(subscription, "rawPayload: 'true'"), "^$"},
		{"Subscription", fmt.Sprintf(subscription, "orderedBy: data..id"), "^a.yaml:4: spec.metadata: orderedBy is"},
	} {
		declared, err := resource.Parse("a.yaml", fmt.Appendf(nil, "apiVersion: dapr.io/v1alpha1\nkind: %s\nmetadata: {name: a}\nspec: %s", tt.kind, tt.spec))
		require.NoError(t, err, tt.spec)
		mistakes, err := valuecheck.Check(t.Context(), declared, ask)
		require.NoError(t, err, tt.spec)
		var got string
		for _, mistake := range mistakes {
			if mistake.Harmless {
				got += "warning: "
			}
			got += mistake.Error()
		}
		assert.Regexp(t, tt.want, got, tt.spec)
	}
}

func TestInAClusterOnlyANearMissIsDangling(t *testing.T) {
	s := &Sidecar{o: &Options{Mode: ModeKubernetes}}
	for name, want := range map[string]bool{"valut": false, "billing": true, "store2": true} {
		assert.Equal(t, want, s.mayBeElsewhere(name, []string{"store1", "vault"}), name)
	}
}
