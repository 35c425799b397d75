//go:build kubernetes

package kubernetes

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/test/helpers/eventually"
)

// These are the steps of TestMigration that concern the registry with a password.

const (
	// The registry has two names on the node, and a pull Secret is for one of them.
	privateHost, otherHost = "127.0.0.1:5001", "localhost:5001"
	privateRepository      = ":5001/team"
	registryPassword       = "open-sesame"
	pullSecret             = "login"
)

// private adds the manual's recipe to a command. The node pulls for each sidecar, as if it had never seen the image.
func private(args ...string) []string {
	return append(args, "--image-registry", privateHost+"/team", "--set", "global.imagePullSecrets="+pullSecret,
		"--set", "dapr_sidecar_injector.sidecarImagePullPolicy=Always")
}

func logins(hosts ...string) string {
	var entries []string
	for _, host := range hosts {
		entries = append(entries, fmt.Sprintf(`%q: {"username": "team", "password": %q}`, host, registryPassword))
	}
	return `{"auths": {` + strings.Join(entries, ", ") + `}}`
}

// startPrivateRegistry serves the image until the test ends. Afterwards, the dapr command does not have the password.
func (c cluster) startPrivateRegistry(t *testing.T) {
	t.Helper()
	registry := c.startInNode(t, c.loadProbe(t), "private", privateHost, registryPassword)
	eventually.NoError(t, time.Minute, func() error { return registry.says("listening on") })
	docker := filepath.Join(c.home, ".docker")
	require.NoError(t, os.Mkdir(docker, 0o700))
	require.NoError(t, os.WriteFile(filepath.Join(docker, "config.json"), []byte(logins(privateHost)), 0o600))
	out, err := c.run(t, filepath.Join(c.dir, "in-node"), c.cli, "image", "push", privateHost+"/team")
	require.NoError(t, err, out)
	require.NoError(t, os.RemoveAll(docker))
}

func (c cluster) createPullSecret(t *testing.T, namespace string, hosts ...string) {
	t.Helper()
	c.kubectl(t, "create", "secret", "generic", pullSecret, "-n", namespace, "--type=kubernetes.io/dockerconfigjson", "--from-literal=.dockerconfigjson="+logins(hosts...))
}

// refused runs a migration that must not begin.
func (c cluster) refused(t *testing.T, args ...string) string {
	t.Helper()
	out := c.daprFails(t, args...)
	require.Contains(t, out, "nothing was changed")
	require.NotContains(t, out, "--timeout", "it has not waited in vain")
	require.Empty(t, c.kubectl(t, "get", "configmap", "dapr-migration", "-n", controlPlane, "--ignore-not-found"))
	require.NotContains(t, c.kubectl(t, "get", "jobs", "-A", "-o", "name"), "dapr-trial")
	return out
}

func withoutPassword(t *testing.T, c cluster) {
	out := c.refused(t, "migrate", "-k", "--yes", "--force", "--image-registry", privateHost+"/team")
	require.Regexp(t, `control plane's pods would not start: .*401 Unauthorized.*--set global.imagePullSecrets=NAME`, out)

	// The trial of the control plane leaves the image on the node, which must not count for the apps.
	c.createPullSecret(t, controlPlane, privateHost, otherHost)
	out = c.refused(t, "migrate", "-k", "--yes", "--image-registry", privateHost+"/team", "--set", "global.imagePullSecrets="+pullSecret)
	for _, app := range []string{"counters", "shop"} {
		require.Regexp(t, `Deployment default/`+app+` would not start .*the namespace default needs the registry's password in the pull Secret login`, out)
	}
	c.createPullSecret(t, "default", privateHost)
}

func withObstacles(t *testing.T, c cluster) {
	c.kubectl(t, "apply", "-f", "testdata/obstacles.yaml")
	c.createPullSecret(t, "obstacles", privateHost)
	eventually.NoError(t, time.Minute, func() error {
		for namespace, want := range map[string]string{"obstacles": "needs the label app", "full": "exceeded quota"} {
			out, _ := c.tryKubectl(t, "run", "x", "-n", namespace, "--image=localhost/probe:1", "--dry-run=server")
			if !strings.Contains(out, want) {
				return errors.New(out)
			}
		}
		return nil
	})
	out := c.refused(t, private("migrate", "-k", "--dry-run")...)
	for _, want := range []string{
		`full/crowded could not be tried .*exceeded quota: none`,
		`obstacles/policed would not start .*this registry is not allowed`,
		`obstacles/no-account would not start .*serviceaccount "gone" not found`,
		`obstacles/no-token would not start .*secret "token" not found`,
		`obstacles/no-volume would not start .*secret "tls" not found`,
		`solve the 5 problems`,
	} {
		require.Regexp(t, want, out)
	}
	c.kubectl(t, "delete", "-f", "testdata/obstacles.yaml")
}

// interruptedTrial keeps the trial's pod from every node. The step noTrialLeft looks after the command that is killed.
func interruptedTrial(t *testing.T, c cluster) {
	const waits = "no node can run it"
	args := private("migrate", "-k", "--dry-run", "--set", "global.nodeSelector.missing=node")
	screen := &background{}
	cmd := exec.CommandContext(t.Context(), c.cli, args...)
	cmd.Env, cmd.Dir, cmd.Stdout, cmd.Stderr = c.env, c.home, screen, screen
	require.NoError(t, cmd.Start())
	eventually.NoError(t, time.Minute, func() error { return screen.says(waits) })
	require.NoError(t, cmd.Process.Signal(os.Interrupt))
	require.Error(t, cmd.Wait())
	require.NotContains(t, c.kubectl(t, "get", "jobs", "-A", "-o", "name"), "dapr-trial")

	c.killAt(t, waits, append(args, "--timeout", "20")...)
	require.Contains(t, c.kubectl(t, "get", "jobs", "-A", "-o", "name"), "dapr-trial")
}

func noTrialLeft(t *testing.T, c cluster) {
	eventually.NoError(t, time.Minute, func() error {
		if left := c.kubectl(t, "get", "jobs,pods", "-A", "-o", "name"); strings.Contains(left, "dapr-trial") {
			return errors.New(left)
		}
		return nil
	})
}

func upgradeWithoutPassword(t *testing.T, c cluster) {
	out := c.refused(t, "upgrade", "-k", "--image-registry", otherHost+"/team")
	require.Regexp(t, `Deployment default/shop would not start .*pull Secret login`, out)
	require.Contains(t, c.dapr(t, "upgrade", "-k"), "Nothing to do")
}

// otherPods uses a namespace in which no pod has the pull Secret yet.
func otherPods(t *testing.T, c cluster) {
	c.kubectl(t, "create", "namespace", "fresh")
	defer c.kubectl(t, "delete", "namespace", "fresh")
	c.createPullSecret(t, "fresh", privateHost)

	c.kubectl(t, "create", "configmap", "dapr-join", "-n", "fresh")
	screen := &background{}
	cmd := exec.CommandContext(t.Context(), c.cli, "run", "--join", "--namespace", "fresh", "--app-id", "draft", "--", "echo", "the app has started")
	cmd.Env, cmd.Dir, cmd.Stdout, cmd.Stderr = c.env, c.home, screen, screen
	require.NoError(t, cmd.Run(), screen.text())
	require.NoError(t, screen.says("== APP == the app has started"))

	anchors, manifest := filepath.Join(c.home, "ca.crt"), filepath.Join(c.home, "injected.yaml")
	require.NoError(t, os.WriteFile(anchors, []byte(c.kubectl(t, "get", "configmap", "dapr-trust-bundle", "-n", controlPlane, "-o", `jsonpath={.data.ca\.crt}`)), 0o600))
	image := c.kubectl(t, "get", "deployment", "dapr-operator", "-n", controlPlane, "-o", "jsonpath={.spec.template.spec.containers[0].image}")
	cmd = exec.CommandContext(t.Context(), c.cli, "inject", "--image", image, "--image-pull-policy", "Always", "--image-pull-secret", pullSecret, "--trust-anchors", anchors, "testdata/newcomer.yaml")
	cmd.Env = c.env
	injected, err := cmd.Output()
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(manifest, injected, 0o600))
	c.kubectl(t, "apply", "-n", "fresh", "-f", manifest)
	c.kubectl(t, "rollout", "status", "-n", "fresh", "deployment/newcomer", "--timeout=90s")

	c.kubectl(t, "delete", "secret", pullSecret, "-n", "fresh")
	eventually.NoError(t, 2*time.Minute, func() error { // the kubelet may still have the Secret
		out, err := c.run(t, c.cli, "restart", "-k", "-n", "fresh", "newcomer")
		if err == nil {
			return errors.New(out)
		}
		require.Regexp(t, `cannot be pulled: .*401 Unauthorized`, out)
		require.NotContains(t, out, "not ready in time")
		return nil
	})
}
