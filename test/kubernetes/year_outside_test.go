//go:build kubernetes

package kubernetes

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
)

// These are ports on the loopback interface of the first node.
const (
	ingressPort    = "8443"
	prometheusPort = "9091"
)

// startOnNode runs a server in the first node until the test ends.
func (c cluster) startOnNode(t *testing.T, args ...string) {
	t.Helper()
	screen := &background{}
	cmd := exec.CommandContext(t.Context(), filepath.Join(c.dir, "in-node"), args...)
	cmd.Env = append(slices.Clone(c.env), "KUBECONFIG="+filepath.Join(c.dir, "pki", "admin.kubeconfig"))
	cmd.Stdout = screen
	cmd.Stderr = screen
	// The server is a child of nsenter, which passes no signal on.
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	require.NoError(t, cmd.Start())
	t.Cleanup(func() {
		_ = cmd.Wait()
		if t.Failed() {
			t.Logf("$ %s\n%s", args[0], screen.text())
		}
	})
}

// startIngress runs Traefik as the cluster's ingress controller. It serves HTTPS on ingressPort.
func (c cluster) startIngress(t *testing.T) {
	t.Helper()
	traefik, err := filepath.Abs("../../.cache/bin/traefik")
	require.NoError(t, err)
	c.kubectl(t, "apply", "-f", "testdata/year/ingressclass.yaml")
	c.startOnNode(t, traefik, "--global.checkNewVersion=false", "--providers.kubernetesIngress",
		"--entryPoints.websecure.address=127.0.0.1:"+ingressPort, "--entryPoints.websecure.http.tls")
}

// newCertificate writes a self-signed certificate for a host, and returns the paths of it and of its key.
func (c cluster) newCertificate(t *testing.T, host string) (certificate, key string) {
	t.Helper()
	certificate = filepath.Join(c.home, host+".crt")
	key = filepath.Join(c.home, host+".key")
	out, err := c.run(t, "openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-noenc",
		"-subj", "/CN="+host, "-addext", "subjectAltName=DNS:"+host, "-keyout", key, "-out", certificate)
	require.NoError(t, err, out)
	return certificate, key
}

// startPrometheus scrapes the sidecars that a namespace has now, and evaluates a file of rules.
func (c cluster) startPrometheus(t *testing.T, namespace, rules string) {
	t.Helper()
	var targets []map[string]any
	for _, p := range c.podsIn(t, namespace, "app.kubernetes.io/component=app") {
		labels := map[string]string{"namespace": namespace, "pod": p.Metadata.Name}
		targets = append(targets, map[string]any{"targets": []string{p.Status.PodIP + ":9090"}, "labels": labels})
	}
	dir := t.TempDir()
	config, err := json.Marshal(map[string]any{
		"global":         map[string]string{"scrape_interval": "5s", "evaluation_interval": "5s"},
		"rule_files":     []string{"rules.yaml"},
		"scrape_configs": []any{map[string]any{"job_name": "pods", "static_configs": targets}},
	})
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(filepath.Join(dir, "prometheus.yaml"), config, 0o600))
	require.NoError(t, os.WriteFile(filepath.Join(dir, "rules.yaml"), []byte(rules), 0o600))
	c.startOnNode(t, "prometheus", "--config.file", filepath.Join(dir, "prometheus.yaml"), "--storage.tsdb.path", filepath.Join(dir, "data"),
		"--web.listen-address", "127.0.0.1:"+prometheusPort)
}

// query returns the values of one label in the result of a query of startPrometheus's server.
func (c cluster) query(t *testing.T, expression, label string) ([]string, error) {
	t.Helper()
	curl := c.curlOnNode("--fail-with-body", "--data-urlencode", "query="+expression, "http://127.0.0.1:"+prometheusPort+"/api/v1/query")
	out, err := c.run(t, curl[0], curl[1:]...)
	var response struct {
		Data struct {
			Result []struct{ Metric map[string]string }
		}
	}
	if err != nil || json.Unmarshal([]byte(out), &response) != nil {
		return nil, fmt.Errorf("query %s: %s", expression, strings.TrimSpace(out))
	}
	var values []string
	for _, series := range response.Data.Result {
		values = append(values, series.Metric[label])
	}
	return values, nil
}
