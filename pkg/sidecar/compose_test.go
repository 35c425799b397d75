package sidecar

import (
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/runtime/errclass"
)

func TestTheCommandOfAnOldComposeFile(t *testing.T) {
	o, err := ParseOptions([]string{"-app-id", "a", "-enable-metrics", "false", "-placement-host-address", "p1\np2:1\n", "-dapr-listen-addresses", "::1\n127.0.0.1"}, env())
	require.NoError(t, err)
	require.True(t, o.EnableMetrics)
	require.Len(t, o.Warnings, 1)
	require.Contains(t, o.Warnings[0], "--enable-metrics is true")
	require.Equal(t, []string{"p1:" + placementPort, "p2:1"}, o.PlacementAddresses)
	require.Equal(t, []string{"::1", "127.0.0.1"}, o.ListenAddresses)

	sample, err := os.ReadFile("../../samples/checkout/compose.yaml")
	require.NoError(t, err)
	_, command, _ := strings.Cut(string(sample), "command: /scheduler ")
	command, _, _ = strings.Cut(command, "\n")
	require.Contains(t, o.whyNoScheduler(), `"/scheduler `+command+`"`)
}

func TestOnlyTheImageHidesAFailedRegistration(t *testing.T) {
	image := filepath.FromSlash("/.dapr/run")
	require.Equal(t, slog.LevelDebug, levelOfUnregistered(image, fs.ErrPermission))
	require.Equal(t, slog.LevelDebug, levelOfUnregistered(image, syscall.EROFS))
	require.Equal(t, slog.LevelWarn, levelOfUnregistered(image, syscall.ENOSPC))
	require.Equal(t, slog.LevelWarn, levelOfUnregistered("/home/ann/.dapr/run", fs.ErrPermission))
}

const withSecrets = `
apiVersion: dapr.io/v1alpha1
kind: Component
metadata: {name: vault}
spec: {type: secretstores.local.file, metadata: [{name: secretsFile, value: %q}]}
---
apiVersion: dapr.io/v1alpha1
kind: Component
metadata: {name: cache}
spec: {type: state.in-memory, metadata: [{name: password, secretKeyRef: {name: login}}]}
auth: {secretStore: vault}
---
apiVersion: dapr.io/v1alpha1
kind: Component
metadata: {name: sealed}
spec: {type: state.in-memory, metadata: [{name: primaryEncryptionKey, secretKeyRef: {name: key}}]}
auth: {secretStore: vault}
---
apiVersion: dapr.io/v1alpha1
kind: Component
metadata: {name: mail}
spec:
  type: bindings.smtp
  metadata: [{name: host, value: localhost}, {name: port, value: 1}, {name: user, value: ann}, {name: password, secretKeyRef: {name: mail}}]
auth: {secretStore: vault}
`

func TestAComponentOpensWithoutAMissingPassword(t *testing.T) {
	path := filepath.Join(t.TempDir(), "secrets.json")
	require.NoError(t, os.WriteFile(path, []byte("{}"), 0o600))
	r := startSidecar(t, t.TempDir(), map[string]string{"all.yaml": fmt.Sprintf(withSecrets, path)}, "--app-id", "a", "--secret-refresh-interval", "20ms")
	r.waitLog("Component cache (state.in-memory/v1) connects without password, because the store")
	r.waitLog("Component loaded: cache")
	r.waitLog("secret key not found")
	r.waitLog("or none of them; the component connects without password")
	require.NotContains(t, r.log.String(), "Component loaded: sealed")

	require.NoError(t, os.WriteFile(path, []byte(`{"login": "hunter2"}`), 0o600))
	r.waitLog("Component cache (state.in-memory/v1) opens again")
	require.NoError(t, r.stop())
	require.Equal(t, 1, strings.Count(r.log.String(), "Component mail (bindings.smtp/v1) connects without"))
}

func TestOnlyAPasswordThatIsNotFoundIsLeftOut(t *testing.T) {
	notFound := errclass.MarkMissing(fs.ErrNotExist)
	for _, c := range []struct {
		typ, setting string
		cause        error
		want         bool
	}{
		{"state.redis", "redisPassword", notFound, true},
		{"pubsub.kafka", "SASLPassword", notFound, true},
		{"state.redis", "redisPassword", fs.ErrPermission, false},
		{"state.redis", "redisPassword", fmt.Errorf("%w: %w", resource.ErrNoSecretStore, notFound), false},
		{"state.redis", "azureCertificatePassword", notFound, false},
		{"state.pluggable", "password", notFound, false},
	} {
		m := missingPasswords{component: new(resource.Component), warn: func(string) {}}
		m.component.Spec.Type = c.typ
		require.Equal(t, c.want, m.omit(c.setting, &resource.SecretError{Err: c.cause}), "%+v", c)
	}
}
