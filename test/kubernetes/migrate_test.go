//go:build kubernetes

package kubernetes

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"

	cli "github.com/hyperdapr/dapr/pkg/cli/cluster/kubernetes"
	"github.com/hyperdapr/dapr/pkg/cli/installer"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
)

// TestMigration moves a fake Dapr under traffic, to an image in a registry with a password. The command is killed
// four times, and undone once. It leaves the cluster as it was.
func TestMigration(t *testing.T) {
	c := startedCluster(t)
	m := &migration{traffic: traffic{c: c}}
	c.startPrivateRegistry(t)
	c.runSteps(t, append([]step{{name: "a fake Dapr is installed", do: installFakeDapr}}, m.steps()...))
	c.kubectl(t, "delete", "-f", "testdata/migrated.yaml", "-f", "testdata/traffic.yaml", "-f", sample("redis"))
	c.dapr(t, "uninstall", "-k", "--all", "--yes")
	c.kubectl(t, "delete", "namespace", controlPlane)
	c.kubectl(t, "delete", "secret", pullSecret)
	c.kubectl(t, "wait", "--for=delete", "pods", "--all", "--timeout=60s")
	c.nothingLeft(t)
	c.removeImages(t, privateRepository)
}

// installFakeDapr installs a Helm release with our services, without the label by which the CLI knows its own operator,
// and with the program in fakescheduler/ as the scheduler.
func installFakeDapr(t *testing.T, c cluster) {
	c.loadRuntime(t)
	program := filepath.Join(t.TempDir(), "fakescheduler")
	out, err := exec.Command("go", "build", "-ldflags=-s", "-o", program, "./fakescheduler").CombinedOutput()
	require.NoError(t, err, string(out))
	image := newFiles(t)
	image.add(program, "/fakescheduler")
	image.add("../../LICENSE", "/app/LICENSE") // creates the working directory
	c.load(t, image.save("localhost/fakescheduler:1", "/fakescheduler"))

	helm := func(args ...string) string {
		out, err := c.run(t, filepath.Join(c.bin, "helm"), append(args, "-n", controlPlane)...)
		require.NoError(t, err, out)
		return out
	}
	const ours = "../../embed/chart"
	_, tag, _ := strings.Cut(c.runtimeImage(t), "/dapr:")
	objects, err := cli.DecodeObjects([]byte(helm("template", "dapr", ours, "--set", "schedulerBackup.enabled=false", "--set-string", "global.tag="+tag)))
	require.NoError(t, err)
	var kept []*unstructured.Unstructured
	for _, o := range objects {
		switch o.GetKind() + "/" + o.GetName() {
		case "ConfigMap/dapr-scheduler-data":
			continue
		case "Deployment/dapr-operator":
			unstructured.RemoveNestedField(o.Object, "spec", "template", "metadata", "labels", "dapr.io/control-plane")
		case "Service/dapr-webhook":
			unstructured.RemoveNestedField(o.Object, "spec", "selector", "dapr.io/control-plane")
		case "StatefulSet/" + scheduler:
			useFakeScheduler(t, o)
		}
		kept = append(kept, o)
	}
	manifest, err := installer.Backup(kept)
	require.NoError(t, err)
	chart := t.TempDir()
	require.NoError(t, os.CopyFS(filepath.Join(chart, "crds"), os.DirFS(ours+"/crds")))
	require.NoError(t, os.Mkdir(filepath.Join(chart, "templates"), 0o700))
	require.NoError(t, os.WriteFile(filepath.Join(chart, "templates", "all.yaml"), manifest, 0o600))
	require.NoError(t, os.WriteFile(filepath.Join(chart, "Chart.yaml"), []byte("{apiVersion: v2, name: dapr, version: 1.18.1, appVersion: 1.18.1}"), 0o600))
	helm("install", "dapr", chart, "--create-namespace", "--wait", "--server-side=false",
		"--set", "global.registry=example.invalid/dapr,global.tag=1.18.1,dapr_sentry.image.name=sentry,global.logAsJson=true")
	c.waitForInjector(t)
}

func useFakeScheduler(t *testing.T, o *unstructured.Unstructured) {
	t.Helper()
	var set appsv1.StatefulSet
	require.NoError(t, runtime.DefaultUnstructuredConverter.FromUnstructured(o.Object, &set))
	set.Spec.VolumeClaimTemplates[0].Name = "dapr-scheduler-data-dir"
	container := &set.Spec.Template.Spec.Containers[0]
	container.Image, container.Command, container.Args = "localhost/fakescheduler:1", nil, []string{"--listen-address=0.0.0.0"}
	for i, mount := range container.VolumeMounts {
		if mount.Name == "jobs" {
			container.VolumeMounts[i] = corev1.VolumeMount{Name: "dapr-scheduler-data-dir", MountPath: "/data"}
		}
	}
	var err error
	o.Object, err = runtime.DefaultUnstructuredConverter.ToUnstructured(&set)
	require.NoError(t, err)
}

// migration has what must outlast the move.
type migration struct {
	traffic
	trust, workflows string
	// pods is the set of pod UIDs of the apps that move.
	pods   map[string]bool
	before map[string]stream
}

func (m *migration) steps() []step {
	return []step{
		{name: "apps run, with jobs, a reminder and workflows", do: m.startApps},
		{name: "it does not begin without the registry's password", do: withoutPassword},
		{name: "it does not begin if the cluster would stop a pod", do: withObstacles},
		{name: "an interrupted trial leaves nothing", do: interruptedTrial},
		{name: "the checks change nothing", do: m.checks},
		{name: "a killed migration is undone", do: m.undone},
		{name: "a killed migration goes on", do: m.continued},
		{name: "nothing is lost", do: m.nothingLost},
		{name: "no trial is left", do: noTrialLeft},
		{name: "an upgrade tries its image", do: upgradeWithoutPassword},
		{name: "inject, join and restart with the private registry", do: otherPods},
	}
}

func (c cluster) trustBundle(t *testing.T) string {
	t.Helper()
	return c.kubectl(t, "get", "secret", "dapr-trust-bundle", "-n", controlPlane, "-o", `jsonpath={.data.ca\.crt} {.data.issuer\.key}`)
}

func (m *migration) startApps(t *testing.T, c cluster) {
	c.loadRedis(t)
	c.loadProbe(t)
	c.kubectl(t, "apply", "-f", sample("redis"), "-f", "testdata/traffic.yaml")
	c.kubectl(t, "rollout", "status", "deployment/redis", "--timeout=90s")
	m.pod = c.waitForPod(t, "app=traffic", "2/2")
	c.kubectl(t, "apply", "-f", "testdata/migrated.yaml")
	m.pods = map[string]bool{c.waitForPod(t, "app=counters", "2/2").Metadata.UID: true, c.waitForPod(t, "app=shop", "2/2").Metadata.UID: true}
	m.settle(t, calls, events, writes)
	m.reminders().clock(t, "start")
	m.workflows = c.kubectl(t, "exec", "deployment/counters", "-c", "probe", "--", "/probe", "start")
	m.trust, m.before = c.trustBundle(t), m.streams(t, "?reset")
}

func (m *migration) checks(t *testing.T, c cluster) {
	for _, command := range []string{"init", "upgrade"} {
		require.Contains(t, c.daprFails(t, command, "-k"), `move it with "dapr migrate -k -n `+controlPlane+`"`)
	}
	c.kubectl(t, "apply", "-f", "testdata/unmovable.yaml")
	out := c.daprFails(t, "migrate", "-k", "--yes", "--set", "global.colour=red")
	require.Contains(t, out, `change it to "orders"`)
	require.Contains(t, out, "global.colour: there is no such value")
	c.kubectl(t, "delete", "-f", "testdata/unmovable.yaml")

	out = c.dapr(t, private("migrate", "-k", "--dry-run")...)
	require.Regexp(t, `keep Dapr's default.*dapr_sidecar_injector.nativeSidecar`, out)
	require.Contains(t, out, "dapr_scheduler.etcdMaxWals: from 10 to 5")
	require.Regexp(t, `default +counters +1 +all pods at once +up to \d+.* it runs workflows`, out)
	require.Regexp(t, `default +shop +1 +rolling +none`, out)
	require.Contains(t, c.daprFails(t, private("migrate", "-k")...), "confirm this plan with --yes")
	require.Empty(t, c.kubectl(t, "get", "configmap", "dapr-migration", "-n", controlPlane, "--ignore-not-found"))
	backups, err := filepath.Glob(filepath.Join(c.home, "dapr-migration-*"))
	require.NoError(t, err)
	require.Empty(t, backups)
}

// migrate are the arguments of a run. The traffic keeps its pod, which has the record of the requests.
func migrate(more ...string) []string {
	return append(private("migrate", "-k", "--yes", "--skip-app", "default/traffic"), more...)
}

// killAt runs a command, and kills it when it prints a line with the given text.
func (c cluster) killAt(t *testing.T, text string, args ...string) {
	t.Helper()
	ctx, kill := context.WithTimeout(t.Context(), 6*time.Minute)
	defer kill()
	cmd := exec.CommandContext(ctx, c.cli, args...)
	cmd.Env, cmd.Dir = c.env, c.home
	out, err := cmd.StdoutPipe()
	require.NoError(t, err)
	cmd.Stderr = cmd.Stdout
	require.NoError(t, cmd.Start())
	seen := false
	for lines := bufio.NewScanner(out); !seen && lines.Scan(); {
		t.Log(time.Now().Format(time.TimeOnly), lines.Text())
		seen = strings.Contains(lines.Text(), text)
	}
	kill()
	require.Error(t, cmd.Wait())
	require.True(t, seen, "the command has ended before it printed %q", text)
}

func (m *migration) undone(t *testing.T, c cluster) {
	c.killAt(t, "Waiting for dapr-operator", migrate()...)
	out, err := c.tryKubectl(t, "create", "-f", "testdata/trial.yaml")
	require.Error(t, err)
	require.Contains(t, out, "dapr migrate is replacing the control plane")
	for _, command := range []string{"upgrade", "uninstall"} {
		require.Contains(t, c.daprFails(t, command, "-k"), "the migration from Dapr is not finished")
	}
	require.Contains(t, c.dapr(t, "migrate", "-k", "--dry-run"), "To go back to Dapr, run")

	c.dapr(t, "migrate", "-k", "--undo")
	require.Equal(t, m.trust, c.trustBundle(t))
	require.Contains(t, c.daprFails(t, "upgrade", "-k"), "is Dapr's own")
	require.NotContains(t, c.kubectl(t, "get", "pvc", "-n", controlPlane, "-o", "name"), "/jobs-")
	require.NotContains(t, c.kubectl(t, "get", "statefulset", scheduler, "-n", controlPlane, "-o", "yaml"), "--listen-address=127.0.0.1")
	c.kubectl(t, "rollout", "status", "statefulset/"+scheduler, "-n", controlPlane, "--timeout=180s") // the next migration reads its jobs
}

func (m *migration) continued(t *testing.T, c cluster) {
	c.killAt(t, "Waiting for dapr-operator", migrate("--backup-dir", "backup")...)
	c.kubectl(t, "rollout", "status", "statefulset/"+scheduler, "-n", controlPlane, "--timeout=180s")
	sent := m.streams(t, "")[jobs].Sent
	eventually.NoError(t, time.Minute, func() error {
		if m.streams(t, "")[jobs].Sent == sent {
			return errors.New("the request for a job has not ended")
		}
		return nil
	})
	require.Zero(t, m.streams(t, "")[jobs].Streak, "the new scheduler has taken a job before the import")
	c.killAt(t, "Waiting for default/counters", migrate()...)
	require.Contains(t, c.daprFails(t, "migrate", "-k", "--undo"), "may be out of date")
	var examined struct {
		Findings []struct{ Check, Level string }
	}
	out := c.daprFails(t, "doctor", "-k", "-o", "json")
	require.NoError(t, json.NewDecoder(strings.NewReader(out)).Decode(&examined), out)
	require.Equal(t, "migration error", examined.Findings[0].Check+" "+examined.Findings[0].Level)
	require.Regexp(t, `Recovered \d\d workflow instances of the app default/counters`, c.dapr(t, migrate()...))
	require.Contains(t, c.daprFails(t, migrate()...), "found no control plane of Dapr")
}

func (m *migration) nothingLost(t *testing.T, c cluster) {
	c.kubectl(t, "exec", "deployment/counters", "-c", "probe", "--", "/probe", "finish", m.workflows)
	m.compare(t, m.before, m.settle(t))
	m.reminders().waitForReminders(t)
	for _, app := range []string{"counters", "shop"} {
		require.NotContains(t, m.pods, c.waitForPod(t, "app="+app, "2/2").Metadata.UID, "%s has a new pod", app)
	}
	require.Equal(t, m.trust, c.trustBundle(t))
	require.Contains(t, c.kubectl(t, "get", "pvc", "-n", controlPlane, "-o", "name"), "dapr-scheduler-data-dir-"+scheduler+"-0")
	require.NotContains(t, c.kubectl(t, "get", "validatingadmissionpolicies,validatingadmissionpolicybindings,configmaps,pods", "-A", "-o", "name"), "dapr-migration")
	require.Contains(t, c.dapr(t, "upgrade", "-k"), "Nothing to do")

	var values struct{ Global map[string]any }
	out, err := c.run(t, filepath.Join(c.bin, "helm"), "get", "values", "dapr", "-n", controlPlane, "-o", "json")
	require.NoError(t, err, out)
	require.NoError(t, json.Unmarshal([]byte(out), &values))
	require.Equal(t, true, values.Global["logAsJson"])
	for _, name := range []string{".", "dapr-values.yaml", "values.yaml", "resources.yaml", "trust-bundle.yaml", "jobs.dapr"} {
		info, err := os.Stat(filepath.Join(c.home, "backup", name))
		require.NoError(t, err)
		require.Zero(t, info.Mode().Perm()&0o077, "others can read %s", name)
	}
}
