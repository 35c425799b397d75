package root

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubernetes"
	"github.com/hyperdapr/dapr/pkg/cli/cmdutil"
	"github.com/hyperdapr/dapr/pkg/cli/iostreams"
	"github.com/hyperdapr/dapr/pkg/resource/inject"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
)

func TestLogsOfAnAppInACluster(t *testing.T) {
	var pods []runtime.Object
	for _, id := range []string{"cart", "mail"} {
		running := appPod("default", id+"-1", "--app-id", id)
		for i := range running.Status.ContainerStatuses {
			status := &running.Status.ContainerStatuses[i]
			status.ContainerID = id + status.Name
		}
		if id == "cart" {
			running.Labels = map[string]string{"deploy.dapr.io/project": "shop"}
		}
		pods = append(pods, running)
	}
	p := withPods(t, nil)
	p.cluster = fakeCluster(pods, nil)
	for command, want := range map[string]string{
		"cart":                      "cart-1: == APP == fake logs\ncart-1: == DAPR == fake logs\n",
		"cart --source sidecar":     "cart-1: == DAPR == fake logs\n",
		"cart --source app -o json": `{"app":"cart","source":"app","pod":"cart-1","message":"fake logs"}` + "\n",
		"mail --source app":         "mail-1: == APP == fake logs\n",
	} {
		out, errOut, _ := p.run(append([]string{"logs", "-k"}, strings.Fields(command)...)...)
		assert.Equal(t, want, out, "%s: %s", command, errOut)
	}
	_, errOut, _ := p.run("logs", "-k", "cart", "-p", "other")
	assert.Contains(t, errOut, `has no pod "other" in the namespace default; it has cart-1`)
}

func TestLogsOfARunFileInACluster(t *testing.T) {
	var pods []runtime.Object
	for _, id := range []string{"cart", "mail", "other"} {
		running := appPod("default", id+"-1", "--app-id", id)
		running.Labels = map[string]string{inject.LabelAppID: id}
		running.Status.ContainerStatuses[1].ContainerID = id
		pods = append(pods, running)
	}
	p := withPods(t, nil)
	file := filepath.Join(p.home, "dapr.yaml")
	require.NoError(t, os.WriteFile(file, []byte("version: 1\napps: [{appID: mail, appDirPath: .}, {appID: cart, appDirPath: .}]"), 0o600))

	p.cluster = fakeCluster(pods[1:], nil)
	out, errOut, code := p.run("logs", "-k", file)
	assert.Equal(t, 1, code)
	assert.Contains(t, errOut, `"cart"`)
	assert.Empty(t, out, "a missing app is reported before any log")

	p.cluster = fakeCluster(pods, nil)
	out, errOut, _ = p.run("logs", "-k", file)
	assert.Regexp(t, `^==> mail-1 <==\nfake logs\n?==> cart-1 <==\nfake logs\n?$`, out, errOut)
	out, errOut, _ = p.run("logs", "-k", file, "-o", "json")
	assert.Regexp(t, `^\{.*"mail-1".*\}\n\{.*"cart-1".*\}\n$`, out, errOut)
	p.terminal = true
	out, errOut, _ = p.run("logs", "-k", file)
	assert.Equal(t, "mail-1: fake logs\ncart-1: fake logs\n", out, errOut)

	streams, _, followed, _ := iostreams.Test()
	f := cmdutil.NewFactory(p.env, streams)
	f.Cluster = func() (*kubernetes.Client, error) { return p.cluster, nil }
	ctx, stop := context.WithCancel(t.Context())
	var command sync.WaitGroup
	defer command.Wait()
	defer stop()
	command.Go(func() { execute(ctx, f, NewCmdRoot(f), []string{"logs", "-k", file, "--follow"}) })
	for _, line := range []string{"mail-1: fake logs\n", "cart-1: fake logs\n"} {
		eventually.True(t, func() bool { return strings.Contains(followed.String(), line) }, "the apps are followed together")
	}
}
