//go:build kubernetes

package kubernetes

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// BenchmarkDeploy compares "dapr deploy" with the commands that it replaces. It needs a cluster without Dapr.
func BenchmarkDeploy(b *testing.B) {
	c, e := startedCluster(b).withEngine(b)
	c.loadServers(b)
	registry := c.startRegistry(b, e, "").Host + "/team"
	p := c.newProject(b, e, "shop", "python")
	defer c.removeProjects(b, "shop")
	c.dapr(b, p.args("--image-registry", registry, "--yes")...)
	c.dapr(b, p.args("--export", "chart")...)

	changes := 0
	change := func(b *testing.B) {
		changes++
		require.NoError(b, os.WriteFile(p.path("version.py"), fmt.Appendf(nil, "VERSION = %d\n", changes), 0o600))
	}
	compare(b, "changed-app", "docker-and-helm", "deploy", func(b *testing.B) time.Duration {
		change(b)
		begin := time.Now()
		image := fmt.Sprintf("%s/shop:%d", registry, changes)
		e.Docker(b, "build", "--tag", image, p.path("."))
		out, err := c.run(b, "docker", "push", image)
		require.NoError(b, err, out)
		p.helm(b, "upgrade", "shop", filepath.Join(c.home, "chart"), "--set", "images.shop="+image+",registry="+registry, "--wait")
		return time.Since(begin)
	}, func(b *testing.B) time.Duration {
		change(b)
		begin := time.Now()
		c.dapr(b, p.args()...)
		return time.Since(begin)
	})

	const instances = 1000
	url := "http://127.0.0.1:" + c.forwardSidecar(b, p.name, "billing") + "/v1.0/invoke/orders/method/orders"
	for n := range instances {
		out, err := c.run(b, "curl", "--fail", "--silent", "--json", fmt.Sprintf(`{"id": "piano-%d", "item": "piano", "total": 5000}`, n), url)
		require.NoError(b, err, out)
	}
	python, err := filepath.Abs("../../.cache/python/starter/bin/python")
	require.NoError(b, err)
	var peak int64
	compare(b, "check", "workflow-check", "deploy", func(b *testing.B) time.Duration {
		begin := time.Now()
		require.Contains(b, c.dapr(b, "workflow", "check", "-k", "-n", "shop", "-a", "orders", "--", python, p.path("orders.py")), "fits 1000 of 1000")
		return time.Since(begin)
	}, func(b *testing.B) time.Duration {
		change(b)
		took, memory := p.timeCheck(b)
		peak = max(peak, memory)
		return took
	})
	b.Logf("the peak memory of the CLI is %d MiB", peak>>10)
}

// timeCheck returns the time from the push to the end of the check, and the peak memory of the CLI until then, in KiB.
func (p *project) timeCheck(b *testing.B) (took time.Duration, peak int64) {
	screen := &background{}
	cmd := exec.CommandContext(b.Context(), p.cli, p.args()...)
	cmd.Env = p.env
	cmd.Dir = p.home
	cmd.Stdout = screen
	cmd.Stderr = screen
	require.NoError(b, cmd.Start())
	await := func(text string) time.Time {
		require.Eventually(b, func() bool { return strings.Contains(screen.text(), text) }, 5*time.Minute, 10*time.Millisecond, text)
		return time.Now()
	}
	begin := await("✅  Pushing")
	took = await("✅  Replaying 1000").Sub(begin)
	// The resource usage of an ended child would include the memory of this process, which the child shares until its exec.
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", cmd.Process.Pid))
	require.NoError(b, err)
	_, line, _ := strings.Cut(string(status), "VmHWM:")
	_, err = fmt.Sscan(line, &peak)
	require.NoError(b, err)
	require.NoError(b, cmd.Wait(), screen.text())
	return took, peak
}

// BenchmarkStatus compares "dapr status -e" with the commands that it replaces. It needs a cluster without Dapr.
func BenchmarkStatus(b *testing.B) {
	c, e := startedCluster(b).withEngine(b)
	c.loadServers(b)
	registry := c.startRegistry(b, e, "").Host + "/team"
	p := c.newProject(b, e, "shop", "python")
	defer c.removeProjects(b, "shop")
	c.dapr(b, p.args("-e", "production", "--namespace", p.name, "--image-registry", registry, "--yes")...)
	c.home = p.path(".")

	compare(b, "environment", "helm-and-kubectl", "status", func(b *testing.B) time.Duration {
		begin := time.Now()
		p.helm(b, "status", p.name)
		c.kubectl(b, "get", "pods", "-n", p.name)
		return time.Since(begin)
	}, func(b *testing.B) time.Duration {
		begin := time.Now()
		c.dapr(b, "status", "-e", "production")
		return time.Since(begin)
	})
}
