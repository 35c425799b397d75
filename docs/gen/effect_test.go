package main

import (
	"bytes"
	"context"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/sidecar"
)

// everything sets all sections without effect and some with effect.
const everything = `apiVersion: dapr.io/v1alpha1
kind: Configuration
metadata: {name: everything}
spec:
  httpPipeline: {handlers: [{name: a, type: middleware.http.bearer, selector: {fields: [{field: b, value: c}]}}]}
  appHttpPipeline: {handlers: [{name: a, type: middleware.http.bearer, selector: {fields: [{field: b, value: c}]}}]}
  tracing: {samplingRate: "1", stdout: true}
  metrics:
    rules: [{name: a, labels: [{name: b, regex: {c: d}}]}]
    workflow: {latencyDistributionUnits: ms}
    http: {excludeVerbs: true}
  accessControl: {defaultAction: allow, trustDomain: shop}
  secrets: {scopes: [{storeName: a, defaultAccess: deny}]}
  api: {denied: [{name: actors, version: v1}]}
  components: {deny: [bindings.cron]}
  logging: {apiLogging: {enabled: true}}
  wasm: {strictSandbox: true}
  workflow: {maxConcurrentWorkflowInvocations: 1}
`

func TestNoEffectMatchesWarningsOfSidecar(t *testing.T) {
	dir := t.TempDir()
	config := filepath.Join(dir, "config.yaml")
	require.NoError(t, os.WriteFile(config, []byte(everything), 0o600))

	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	log := &untilStarted{started: cancel}
	err := sidecar.Main(ctx, []string{
		"--app-id", "everything", "--config", config,
		"--dapr-http-port", "0", "--dapr-grpc-port", "0", "--enable-metrics=false", "--dapr-listen-addresses", "127.0.0.1",
	}, func(name string) (string, bool) {
		if name == "HOME" {
			return dir, true
		}
		return "", false
	}, nil, log, log)
	require.NoError(t, err, log.text.String())

	var warnings []string
	for _, m := range regexp.MustCompile(`(spec\S+): has no effect yet`).FindAllStringSubmatch(log.text.String(), -1) {
		warnings = append(warnings, "Configuration."+strings.ReplaceAll(m[1], "[0]", "[]"))
	}
	require.ElementsMatch(t, noEffect, warnings, log.text.String())
}

// untilStarted stores a log and calls started when the sidecar has started.
type untilStarted struct {
	started func()

	mu   sync.Mutex
	text bytes.Buffer
}

func (u *untilStarted) Write(p []byte) (int, error) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if bytes.Contains(p, []byte("dapr initialized")) {
		u.started()
	}
	return u.text.Write(p)
}
