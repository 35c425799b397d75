package mcpserver

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/cli/client/source"
	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubernetes"
)

func TestListedSchemas(t *testing.T) {
	for _, inCluster := range []bool{false, true} {
		listed, err := connect(t, Options{AllowChanges: true, Kubernetes: inCluster}, nil).ListTools(t.Context(), nil)
		require.NoError(t, err)
		require.NotEmpty(t, listed.Tools)
		for _, tool := range listed.Tools {
			text, err := json.Marshal(tool.InputSchema)
			require.NoError(t, err)
			assert.NotContains(t, string(text), `"type":[`, tool.Name)
			var schema struct {
				Required   []string
				Properties map[string]struct{ Type string }
			}
			require.NoError(t, json.Unmarshal(text, &schema))
			for name, argument := range schema.Properties {
				assert.NotEmpty(t, argument.Type, "%s of %s", name, tool.Name)
			}
			if inCluster && !tool.Annotations.ReadOnlyHint {
				assert.Contains(t, schema.Required, "context", tool.Name)
			} else {
				assert.NotContains(t, string(text), `"context"`, tool.Name)
			}
			if tool.Name == "replay" {
				assert.Contains(t, schema.Required, "positions")
			}
		}
	}
}

func TestReplaySelectsWhatWasMeant(t *testing.T) {
	c := connect(t, Options{AllowChanges: true}, nil)
	for _, positions := range []string{`[]`, `[""]`, `["all", "7"]`} {
		assert.Contains(t, c.call("replay", "topic", "t", "positions", json.RawMessage(positions)), "The arguments are wrong", positions)
	}
	const accepted = "The call failed, and changed nothing." // no app runs
	for positions, want := range map[string][]string{`["7"]`: {"7"}, `["all"]`: nil, `null`: nil} {
		assert.Contains(t, c.call("replay", "topic", "t", "positions", json.RawMessage(positions)), accepted, positions)
		var in replayInput
		require.NoError(t, json.Unmarshal([]byte(positions), &in.Positions))
		got, err := in.selection()
		require.NoError(t, err)
		assert.Equal(t, want, got, positions)
	}
	assert.Contains(t, c.call("steer_workflow", "app", "shop", "action", "rerun", "id", "1", "eventId", json.RawMessage("null")), accepted)
}

func TestAnErrorGroupIsNoSearchAndOnlyForRetry(t *testing.T) {
	c := connect(t, Options{AllowChanges: true}, nil)
	for action, group := range map[string]string{"retry": "password=a", "give-up": "0123456789ab"} {
		assert.Contains(t, c.call("steer_workflow", "app", "shop", "action", action, "errorGroup", group), "The arguments are wrong", action)
	}
}

func TestAChangeGoesOnlyToTheClusterThatItNames(t *testing.T) {
	var requests atomic.Int64
	api := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		requests.Add(1)
		http.NotFound(w, r)
	}))
	defer api.Close()
	const kubeconfig = "current-context: production\ncontexts: [{name: production, context: {cluster: c}}]\nclusters: [{name: c, cluster: {server: %q}}]\n"
	cluster, err := kubernetes.Connect(kubernetes.Options{Kubeconfig: filepath.Join(dirWith(t, map[string]string{"config": fmt.Sprintf(kubeconfig, api.URL)}), "config")})
	require.NoError(t, err)
	open := func(context.Context) (source.Source, error) {
		return source.Source{Namespace: "shop", Cluster: cluster}, nil
	}
	c, machine := connect(t, Options{AllowChanges: true, Kubernetes: true}, open), connect(t, Options{AllowChanges: true}, nil)

	const named = `<data>` + "\n" + `{"context":"production","namespace":"shop"}`
	for tool, arguments := range map[string][]any{
		"invoke": {"method", "m"}, "publish": {"pubsub", "p", "topic", "t", "data", "1"}, "replay": {"topic", "t"},
		"cancel_delayed": {"topic", "t", "key", "k"}, "restart": nil, "steer_workflow": {"action", "purge", "id", "1"},
	} {
		call := func(c client, name string) string {
			return c.call(tool, append(arguments, "app", "cart", "context", name)...)
		}
		requests.Store(0)
		assert.Contains(t, call(c, "staging"), `but this server changes \"production\"`, tool)
		assert.Contains(t, call(machine, "staging"), "must start it with -k", tool)
		assert.Zero(t, requests.Load(), tool)
		for _, name := range []string{"production", ""} {
			assert.Contains(t, call(c, name), named, tool)
			assert.NotZero(t, requests.Swap(0), tool)
		}
	}
	assert.Contains(t, c.call("apps"), named)
	assert.NotContains(t, c.call("apps"), "default kubeconfig")
	assert.Contains(t, connect(t, Options{AllowChanges: true, Kubernetes: true, DefaultCluster: true}, open).call("apps"), "default kubeconfig")
}
