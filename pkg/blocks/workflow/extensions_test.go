package workflow

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/resource/catalog"
)

func TestEveryStartOptionIsDaprsOrAnExtension(t *testing.T) {
	for _, name := range startOptions {
		isListed := slices.ContainsFunc(catalog.Extensions(), func(e catalog.Extension) bool { return e.Covers(catalog.InRequest, "", name) })
		assert.NotEqual(t, name == startTimeOption, isListed, "%s must be either Dapr's or in pkg/resource/catalog/extensiontable.go", name)
	}
}

func TestSettingsListTheExtensions(t *testing.T) {
	config, err := resource.ParseConfiguration("c", []byte("spec: {workflow: {activityConcurrencyLimits: [{name: a, rate: 1/1s}]}}"))
	require.NoError(t, err)
	store, err := resource.Parse("s", []byte("apiVersion: dapr.io/v1alpha1\nkind: Component\nmetadata: {name: s}\n"+
		"spec: {type: state.redis, metadata: [{name: encryptActorState, value: true}]}"))
	require.NoError(t, err)
	lines, err := extensionsIn(&resource.Settings{Configuration: config, Resources: store})
	require.NoError(t, err)
	assert.Regexp(t, `^Configuration: Dapr has no \S+\.rate; .*\nComponent s: Dapr has no encryptActorState; .*$`, lines)

	lines, err = extensionsIn(&resource.Settings{Configuration: resource.NewConfiguration()})
	require.NoError(t, err)
	assert.Empty(t, lines)
}
