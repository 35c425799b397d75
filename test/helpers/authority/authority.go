// Package authority runs a certificate authority for tests and measurements.
package authority

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"time"

	"github.com/hyperdapr/dapr/pkg/controlplane/sentry"
	"github.com/hyperdapr/dapr/test/helpers/lockedbuffer"
)

// Authority is what a sidecar needs to get a certificate.
type Authority struct {
	Args []string // flags
	Env  string   // an environment variable with its value
	// Metrics is the URL of the authority's metrics.
	Metrics string
}

var (
	listening = regexp.MustCompile(`dapr-sentry is listening on .*:(\d+)"`)
	metrics   = regexp.MustCompile(`metrics server started on .*:(\d+)/`)
)

// Start runs the authority in this process until the context ends. It keeps its files in the directory.
// mtls is spec.mtls of its Configuration, in YAML. wait returns after its end.
func Start(ctx context.Context, dir, mtls string, flags ...string) (a Authority, wait func() error, err error) {
	config, credentials := filepath.Join(dir, "config.yaml"), filepath.Join(dir, "credentials")
	if err := os.WriteFile(config, []byte("apiVersion: dapr.io/v1alpha1\nkind: Configuration\nmetadata: {name: daprsystem}\nspec: {mtls: "+mtls+"}\n"), 0o600); err != nil {
		return a, nil, err
	}
	if at := slices.Index(flags, "--issuer-credentials"); at >= 0 {
		credentials = flags[at+1]
	}
	if err := os.MkdirAll(credentials, 0o700); err != nil {
		return a, nil, err
	}
	ctx, cancel := context.WithCancel(ctx)
	ended := make(chan error, 1)
	var log lockedbuffer.Buffer
	go func() {
		ended <- sentry.Main(ctx, append([]string{
			"--issuer-credentials", credentials, "--config", config, "--port", "0", "--healthz-port", "0", "--metrics-port", "0", "--listen-address", "127.0.0.1",
			"--healthz-listen-address", "127.0.0.1", "--metrics-listen-address", "127.0.0.1",
		}, flags...), func(string) (string, bool) { return "", false }, &log, &log)
		cancel()
	}()
	for !listening.MatchString(log.String()) {
		select {
		case <-ctx.Done():
			return a, nil, errors.Join(<-ended, errors.New(log.String()))
		case <-time.After(time.Millisecond):
		}
	}
	anchors, err := os.ReadFile(filepath.Join(credentials, "ca.crt"))
	if err != nil {
		cancel()
		return a, nil, errors.Join(err, <-ended)
	}
	return Authority{
		Args:    []string{"--enable-mtls", "--sentry-address", "127.0.0.1:" + listening.FindStringSubmatch(log.String())[1]},
		Env:     "DAPR_TRUST_ANCHORS=" + string(anchors),
		Metrics: "http://127.0.0.1:" + metrics.FindStringSubmatch(log.String())[1],
	}, func() error { return <-ended }, nil
}
