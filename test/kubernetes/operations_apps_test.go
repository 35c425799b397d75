//go:build kubernetes

package kubernetes

import (
	"bytes"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/test/helpers/eventually"
)

// hiddenMistakes deploys an app that runs, but would lose data and could not pull its image.
func hiddenMistakes(t *testing.T, c cluster) {
	const namespace = "keeper"
	c.kubectl(t, "create", "namespace", namespace)
	defer c.kubectl(t, "delete", "namespace", namespace)
	c.waitForInjector(t)
	c.kubectl(t, "apply", "-n", namespace, "-f", "testdata/keeper.yaml")
	c.kubectl(t, "rollout", "status", "-n", namespace, "deployment/keeper", "--timeout=120s")

	// The sidecar reads its real mounts, and the others the specification of its pod. All must agree.
	log := c.kubectl(t, "logs", "-n", namespace, "deployment/keeper", "-c", "daprd")
	manifest, err := filepath.Abs("testdata/keeper.yaml")
	require.NoError(t, err)
	linted, found := c.dapr(t, "lint", manifest), c.doctor(t)
	var examined string
	for _, f := range found.of("pod-storage") {
		examined += f.Found + "\n"
	}
	require.Contains(t, log, "Component loaded: kept")
	for _, text := range []string{log, linted, examined} {
		require.Regexp(t, `state.sqlite\S* keeps its data on a temporary volume`, text)
		require.Regexp(t, `pubsub.in-memory\S* keeps its data in the sidecar's memory`, text)
		require.NotRegexp(t, `binarystore.localstorage\S* keeps`, text)
	}

	missing := found.of("pull-secrets")
	require.Len(t, missing, 1)
	require.Equal(t, "the pull Secret keeper/login does not exist; it is named for the app keeper", missing[0].Found)
	c.createPullSecret(t, namespace, privateHost)
	require.Empty(t, c.doctor(t).of("pull-secrets"))

	moveFiles(t, c, namespace)
}

// moveFiles imports a file of several chunks into the app's binary store, and exports it again.
func moveFiles(t *testing.T, c cluster, namespace string) {
	const chunkSize, chunks = 192 << 10, 8
	chunk := `{"chunk":"` + base64.StdEncoding.EncodeToString(bytes.Repeat([]byte{0, 0xff}, chunkSize/2)) + "\"}\n"
	export := `{"format":"dapr-store-export","version":1,"kind":"binarystore"}` + "\n" +
		fmt.Sprintf(`{"file":{"name":"2026/Invoice #12.bin","size":%d}}`, chunks*chunkSize) + "\n" +
		strings.Repeat(chunk, chunks) + `{"end":{"collections":0,"items":1}}` + "\n"
	in, out := filepath.Join(t.TempDir(), "in.jsonl"), filepath.Join(t.TempDir(), "out.jsonl")
	require.NoError(t, os.WriteFile(in, []byte(export), 0o600))
	require.Contains(t, c.dapr(t, "binarystore", "import", "-k", "-n", namespace, "-f", in), "Imported 1 file")
	require.Contains(t, c.dapr(t, "binarystore", "list", "-k", "-n", namespace), "2026/Invoice #12.bin")
	c.dapr(t, "binarystore", "export", "-k", "-n", namespace, "-o", out)
	exported, err := os.ReadFile(out)
	require.NoError(t, err)
	require.Equal(t, sha256.Sum256([]byte(export)), sha256.Sum256(exported))
}

// runInNamespace runs a run file outside the namespace default, first with an image that its registry refuses.
func runInNamespace(t *testing.T, c cluster) {
	const namespace = "sandbox"
	runFile := func(image, policy string) string {
		file := filepath.Join(t.TempDir(), "dapr.yaml")
		text := "version: 1\napps:\n- {appID: draft, appDirPath: ., appPort: 3000, containerImage: '" + image + "', containerImagePullPolicy: " + policy + "}\n"
		require.NoError(t, os.WriteFile(file, []byte(text), 0o600))
		return file
	}
	deployments := func() string { return c.kubectl(t, "get", "deployments", "-n", namespace, "-o", "name") }
	file := runFile("localhost/hello-node:1", "Never")
	require.Contains(t, c.daprFails(t, "run", "-k", "-f", file, "-n", namespace), "there is no namespace "+namespace)
	c.kubectl(t, "create", "namespace", namespace)
	defer c.kubectl(t, "delete", "namespace", namespace)

	registry := c.startInNode(t, c.loadProbe(t), "private", privateHost, registryPassword)
	eventually.NoError(t, time.Minute, func() error { return registry.says("listening on") })
	out := c.daprFails(t, "run", "-k", "-f", runFile(privateHost+"/team/draft:1", "Always"), "-n", namespace)
	require.Contains(t, out, "the image "+privateHost+"/team/draft:1 cannot be pulled")
	require.NotContains(t, out, "not ready in time")
	require.Empty(t, deployments())

	screen, _, ended := c.startRun(t, file, "-n", namespace)
	eventually.NoError(t, 2*time.Minute, func() error { return screen.says("You're up and running!") })
	require.Equal(t, "deployment.apps/draft", deployments())
	require.Contains(t, c.dapr(t, "stop", "-k", "-f", file), "draft: deleted the Deployment draft")
	select {
	case err := <-ended:
		require.NoError(t, err, screen.text())
	case <-time.After(time.Minute):
		require.Fail(t, "it has not ended", screen.text())
	}
	require.Empty(t, deployments())
}
