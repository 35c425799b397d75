//go:build kubernetes

package kubernetes

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// guideVariables have the values of the Secret that testdata/profile names.
var guideVariables = []string{
	"DATABASE_URL=host=postgres.default user=postgres sslmode=disable", "REDIS_HOST=redis-master.default:6379", "REDIS_PASSWORD=open sesame",
	"STATE_KEY=" + strings.Repeat("5e1f0a7c", 8), "DAPR_API_TOKEN=" + shopToken,
}

// applyProfile creates that Secret, and the objects in the directory deploy.
const applyProfile = `kubectl create secret generic shop --from-literal=database="$DATABASE_URL" --from-literal=stateKey="$STATE_KEY" \
  --from-literal=broker="$REDIS_HOST" --from-literal=brokerPassword="$REDIS_PASSWORD" --from-literal=token="$DAPR_API_TOKEN"
kubectl apply -f deploy/`

// follow runs the commands that the guide has below a heading, unchanged.
func (m *moving) follow(t *testing.T, heading string) string {
	t.Helper()
	return m.admin.followPage(t, "backups.md", heading)
}

func (c cluster) followPage(t *testing.T, name, heading string) string {
	t.Helper()
	page, err := os.ReadFile("../../docs/guide/" + name)
	require.NoError(t, err)
	block := regexp.MustCompile("(?s)## " + heading + "\n.*?```sh .*?\n(.*?)```").FindStringSubmatch(string(page))
	require.NotNil(t, block, heading)
	return c.withTools(t, block[1])
}

// withTools runs a script that calls dapr and kubectl by their names.
func (c cluster) withTools(t *testing.T, script string) string {
	t.Helper()
	return c.shell(t, `PATH="`+c.bin+`:$PATH"; dapr() { "$dapr" "$@"; }`+"\n"+script)
}

// writeManifests fills the directory deploy with the profile, the app's image and its subscriptions.
func (m *moving) writeManifests(t *testing.T) {
	t.Helper()
	profile, err := filepath.Glob("testdata/profile/*.yaml")
	require.NoError(t, err)
	own := strings.NewReplacer(
		"registry.example.com/team/shop:1", "localhost/checkout:1\n        command: [node, worker.mjs]",
		"brokerPassword}\nscopes: [shop]", "brokerPassword}\nscopes: [shop, payment]",
		"spec:\n      containers:", "spec:\n      terminationGracePeriodSeconds: 3\n      containers:",
	)
	directory := filepath.Join(m.admin.home, "deploy")
	require.NoError(t, os.MkdirAll(directory, 0o700))
	for _, file := range append(profile, "testdata/move/checkout.yaml", checkoutSample+"/shop/resources/subscription.yaml") {
		text, err := os.ReadFile(file)
		require.NoError(t, err)
		require.NoError(t, os.WriteFile(filepath.Join(directory, filepath.Base(file)), []byte(own.Replace(string(text))), 0o600))
	}
}

// deployApps creates the Secret and the apps, of which the shop has no replica.
func (m *moving) deployApps(t *testing.T) {
	t.Helper()
	m.writeManifests(t)
	m.admin.withTools(t, applyProfile)
	m.admin.kubectl(t, "wait", "--for=condition=Available", "deployments", "--all", "--timeout=120s")
}
