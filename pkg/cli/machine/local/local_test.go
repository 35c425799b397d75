package local

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/cli/layout"
	"github.com/hyperdapr/dapr/pkg/cli/machine/install"
	"github.com/hyperdapr/dapr/pkg/resource"
)

func TestUsesBroker(t *testing.T) {
	l, source := layout.Layout{Root: t.TempDir()}, install.Source{Payload: fstest.MapFS{}, Beside: t.TempDir()}
	require.NoError(t, os.WriteFile(filepath.Join(source.Beside, layout.ExecutableName(layout.Daprd)), nil, 0o700))
	_, err := install.Init(t.Context(), l, source, install.InitOptions{})
	require.NoError(t, err)
	all, err := resource.LoadFolders([]string{l.Components()}, resource.Filter{})
	require.NoError(t, err)
	components := resource.Select[*resource.Component](all)
	require.Len(t, components, 5)
	require.True(t, usesBroker(components))

	others := components[:0]
	for _, c := range components {
		if c.Name() != "pubsub" {
			others = append(others, c)
		}
	}
	require.False(t, usesBroker(others))
}

func TestNeedsRedis(t *testing.T) {
	for text, want := range map[string]int{
		"state.redis      redisHost=localhost:6379":                   6379,
		"pubsub.redis     redishost=127.0.0.1:7000":                   7000,
		"lock.redis       redisHost=[::1]:6379":                       6379,
		"state.redis      redisHost=redis.example:6379":               0,
		"state.redis      redisHost=localhost:6379 enableTLS=true":    0,
		"state.redis      redisHost=localhost:6379 redisType=cluster": 0,
		"state.redis      redisHost=localhost:6379 failover=true":     0,
		"state.redis      redisHost=localhost:6379,localhost:6380":    0,
		"state.postgresql redisHost=localhost:6379":                   0,
	} {
		words := strings.Fields(text)
		c := &resource.Component{Spec: resource.ComponentSpec{Type: words[0]}}
		for _, w := range words[1:] {
			name, value, _ := strings.Cut(w, "=")
			v := resource.Value(value)
			c.Spec.Metadata = append(c.Spec.Metadata, resource.NameValuePair{Name: name, Value: &v})
		}
		got := needsRedis([]*resource.Component{c, c})
		if want == 0 {
			require.Empty(t, got, text)
			continue
		}
		require.Equal(t, []need{{port: want}}, got, text)
	}
}
