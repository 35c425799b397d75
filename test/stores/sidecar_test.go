package stores

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/runtime/component"
	"github.com/hyperdapr/dapr/pkg/sidecar"
	"github.com/hyperdapr/dapr/pkg/telemetry"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/rig"
	"github.com/hyperdapr/dapr/test/helpers/servers"
)

// manifestOf returns the YAML of a component with the name "store". It ends with the list of settings.
func manifestOf(s component.Spec) string {
	manifest := fmt.Sprintf("apiVersion: dapr.io/v1alpha1\nkind: Component\nmetadata: {name: store}\nspec:\n  type: %s\n  version: %s\n"+
		"  initTimeout: 1m\n  metadata:\n", s.Type, s.Version)
	for name, value := range s.Metadata {
		manifest += fmt.Sprintf("    - {name: %s, value: %q}\n", name, value)
	}
	return manifest
}

// writeThroughSidecar is requestOf for the search and vector blocks, whose packages are internal. The sidecar's own
// timeout ends a write.
func writeThroughSidecar(t *testing.T, s component.Spec, path, settings, items, write string) func(context.Context) error {
	t.Helper()
	post := throughSidecar(t, s, path, settings)
	return func(context.Context) error { return errorOf(post(items, write)) }
}

// throughSidecar creates an index or a collection at a path, and returns a function that posts to a path below it. The
// sidecar runs in this process, where a cable can see its sockets.
func throughSidecar(t *testing.T, s component.Spec, path, settings string) func(tail, body string) (string, error) {
	t.Helper()
	resources, port := t.TempDir(), servers.FreePort(t)
	require.NoError(t, os.WriteFile(filepath.Join(resources, "store.yaml"), []byte(manifestOf(s)), 0o600))
	variables := map[string]string{"HOME": t.TempDir(), "DAPR_SAME_USER_ONLY": "true"} // without multicast
	env := func(name string) (string, bool) { return variables[name], variables[name] != "" }
	options, err := sidecar.ParseOptions([]string{
		"--app-id", "app", "--resources-path", resources, "--dapr-listen-addresses", "127.0.0.1",
		"--dapr-http-port", port, "--dapr-grpc-port", "0", "--enable-metrics=false",
	}, env)
	require.NoError(t, err)
	process, err := sidecar.New(options, env, telemetry.Discard())
	require.NoError(t, err)
	var running sync.WaitGroup
	running.Go(func() { assert.NoError(t, process.Run(t.Context(), nil)) })
	client := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	t.Cleanup(func() {
		running.Wait()
		require.NoError(t, process.Close())
	})

	kind, _, _ := strings.Cut(s.Type, ".")
	post := func(tail, body string) (string, error) {
		response, err := rig.Request(client, http.MethodPost, "http://127.0.0.1:"+port+"/v1.0-alpha1/"+kind+"/store"+path+tail, body)
		created := response.Status == http.StatusConflict // by an earlier sidecar
		if err == nil && response.Status >= http.StatusBadRequest && !created {
			return "", errors.New(response.Body)
		}
		return response.Body, err
	}
	eventually.NoError(t, eventually.Limit, func() error { return errorOf(post("", settings)) })
	return post
}
