//go:build kubernetes

package kubernetes

import (
	"bytes"
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/system/version"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
)

// mirror is the registry's address on the node. Container runtimes accept plain HTTP
// only from localhost by default.
const mirror = "127.0.0.1:5000/mirror"

// TestAirGapped installs from a registry that only the cluster can reach. It must be the first
// test, so its file has the first name: the node does not pull what it has had under another name.
func TestAirGapped(t *testing.T) {
	c := startedCluster(t)
	probe := c.loadProbe(t)
	registry := c.startInNode(t, probe, "registry", "127.0.0.1:5000")
	eventually.NoError(t, time.Minute, func() error { return registry.says("listening on 127.0.0.1:5000") })
	require.NotContains(t, c.images(t), "dapr", "no test has loaded the image yet")

	// The machine that pushes may be another one than the one that installs.
	out, err := c.run(t, filepath.Join(c.dir, "in-node"), c.cli, "image", "push", mirror)
	t.Logf("$ dapr image push %s\n%s", mirror, out)
	require.NoError(t, err, out)
	eventually.NoError(t, time.Minute, func() error { return registry.says("PUT /v2/mirror/dapr/manifests/") })

	c.dapr(t, "init", "-k", "--wait", "--timeout", "120", "--image-registry", mirror)
	used := c.kubectl(t, "get", "pods", "-n", controlPlane, "-o", "jsonpath={range .items[*].spec.containers[*]}{.image}{\"\\n\"}{end}")
	require.Len(t, strings.Split(used, "\n"), 6, "five services and the backup")
	for image := range strings.SplitSeq(used, "\n") {
		require.True(t, strings.HasPrefix(image, mirror+"/dapr:"), image)
		require.NotEqual(t, mirror+"/dapr:edge", image, "a node may have any build under this name")
	}
	require.NoError(t, registry.says("GET /v2/mirror/dapr/blobs/"), "the node has pulled")

	c.waitForInjector(t)
	c.kubectl(t, "apply", "-f", "testdata/newcomer.yaml")
	pod := c.waitForPod(t, "app=newcomer", "2/2")
	sidecar := c.kubectl(t, "get", "pod", pod.Metadata.Name, "-o", `jsonpath={.spec.initContainers[?(@.name=="daprd")].image}`)
	require.True(t, strings.HasPrefix(sidecar, mirror+"/dapr:"), sidecar)
	require.Contains(t, c.images(t), mirror+"/dapr:")

	c.kubectl(t, "delete", "-f", "testdata/newcomer.yaml")
	c.dapr(t, "uninstall", "-k", "--all", "--yes")
	c.nothingLeft(t)
	// The other tests get the image under its usual names, which saves them the time to build it again.
	usual := "ghcr.io/" + version.Owner + strings.TrimPrefix(sidecar, mirror)
	c.ctr(t, "images", "tag", sidecar, usual)
	if repository, _, isFromSource := strings.Cut(usual, ":edge-"); isFromSource {
		c.ctr(t, "images", "tag", sidecar, repository+":edge")
	}
	c.removeImages(t, mirror)
}

// removeImages removes the images whose names contain a text.
func (c cluster) removeImages(t testing.TB, text string) {
	t.Helper()
	for image := range strings.FieldsSeq(c.images(t)) {
		if strings.Contains(image, text) {
			c.ctr(t, "images", "rm", image)
		}
	}
}

// ctr runs a command of the node's container runtime.
func (c cluster) ctr(t testing.TB, args ...string) string {
	t.Helper()
	out, err := c.run(t, filepath.Join(c.dir, "in-node"), append([]string{"ctr", "-a", "/run/containerd/containerd.sock", "-n", "k8s.io"}, args...)...)
	require.NoError(t, err, out)
	return out
}

func (c cluster) images(t testing.TB) string {
	t.Helper()
	return c.ctr(t, "images", "ls", "-q")
}

// background collects the output of a program that runs beside the test.
type background struct {
	mu  sync.Mutex
	out bytes.Buffer
}

// Write implements io.Writer.
func (b *background) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.out.Write(p)
}

// text returns the output so far.
func (b *background) text() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.out.String()
}

// says returns an error unless the output contains text.
func (b *background) says(text string) error {
	if out := b.text(); !strings.Contains(out, text) {
		return fmt.Errorf("%q is not in:\n%s", text, out)
	}
	return nil
}

// startInNode runs a program in the node's namespaces until the test ends.
func (c cluster) startInNode(t *testing.T, program string, args ...string) *background {
	t.Helper()
	b := &background{}
	cmd := exec.Command(filepath.Join(c.dir, "in-node"), append([]string{program}, args...)...)
	cmd.Stdout, cmd.Stderr = b, b
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} // entering a PID namespace takes a second process
	require.NoError(t, cmd.Start())
	t.Cleanup(func() {
		require.NoError(t, syscall.Kill(-cmd.Process.Pid, syscall.SIGTERM))
		_ = cmd.Wait() // it was told to end
	})
	return b
}
