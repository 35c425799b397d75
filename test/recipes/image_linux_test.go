package recipes

import (
	"os"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestSidecarsFindWhatTheyNeedInTheImage(t *testing.T) {
	img := runtimeImage(t, prepare(t))
	resources := newDir(t)
	require.NoError(t, os.WriteFile(resources+"/all.yaml", []byte(`
{apiVersion: dapr.io/v1alpha1, kind: Component, metadata: {name: tick},
  spec: {type: bindings.cron, version: v1, metadata: [{name: schedule, value: "CRON_TZ=America/Lima 0 0 3 * * *"}]}}
---
{apiVersion: dapr.io/v1alpha1, kind: Component, metadata: {name: store},
  spec: {type: state.sqlite, version: v1, metadata: [{name: connectionString, value: "~/state.db"}]}}`), 0o644))
	n := newNetwork(t)
	start := func(program, zone string) *container {
		c := n.start(&container{
			name: "shop", image: img, env: []string{"TZ=" + zone, "HOME=/home/nonroot"}, mounts: []mount{{"--bind -r", resources, "/components"}},
			command: strings.Fields(program + " -app-id shop -resources-path /components --strict-components"),
		})
		c.Await("it is ready", func() bool { return len(c.Lines("dapr initialized")) > 0 })
		return c
	}
	for _, program := range []string{"./daprd", "./daprd-all"} {
		c := start(program, "Asia/Tokyo")
		await(t, c.address, "state/store", `[{"key": "a", "value": 1}]`, "")
		require.Contains(t, c.Log(), "+09:00")
		require.NotRegexp(t, "permission denied|no such file|time zone", c.Log())
		require.Zero(t, c.end(syscall.SIGTERM))
	}
	start("daprd", "Asia/Tokio").WaitLogOnce("unknown time zone Asia/Tokio")
}

func TestSchedulerStartsWithTheCommandsForDaprsImage(t *testing.T) {
	img := runtimeImage(t, prepare(t))
	for _, dir := range []string{"/var/lock/dapr/scheduler", "/var/tmp/dapr/scheduler", "/data"} {
		t.Run(dir, func(t *testing.T) {
			n := newNetwork(t)
			scheduler := n.start(&container{
				name: "scheduler", image: img, mounts: []mount{{"-t tmpfs -o size=64m", "data", "/data"}},
				command: strings.Fields("./scheduler --port 50007 --etcd-data-dir=" + dir),
			})
			scheduler.Await("etcd runs", func() bool { return len(scheduler.Lines("etcd serves")) > 0 })
			shop := n.start(&container{name: "shop", image: img, command: strings.Fields("./daprd --app-id shop --scheduler-host-address scheduler:50007")})
			await(t, shop.address, "jobs/mail", `{"schedule": "CRON_TZ=Asia/Tokyo 0 0 3 * * *", "data": 1, "overwrite": true}`, "")
			require.NotRegexp(t, "admin port is not|Dapr's scheduler", scheduler.Log())
		})
	}
}

func TestSchedulerSaysHowToMoveDaprsJobs(t *testing.T) {
	bin := prepare(t)
	volume := newDir(t)
	sh(t, volume, "mkdir -p default-dapr-scheduler-server-0/dapr-0.1/member/wal; chown -R 65532 .")
	c := newNetwork(t).start(&container{
		name: "scheduler", image: runtimeImage(t, bin), command: strings.Fields("./scheduler --port 50007 --etcd-data-dir /data"),
		mounts: []mount{{"--bind", volume, "/data"}, {"--bind -r", bin + "/dapr", "/tmp/dapr"}},
	})
	c.WaitLog("etcd serves")
	advice := regexp.MustCompile(`level=warn.*/data/default-dapr-scheduler-server-0/dapr-0.1.*import --admin-port (\d+)`).FindStringSubmatch(c.Log())
	require.NotNil(t, advice)
	for _, command := range []string{"export -o", "import -f"} {
		_, err := c.exec(strings.Fields("/tmp/dapr scheduler " + command + " /tmp/jobs --admin-port " + advice[1])...)
		require.NoError(t, err)
	}
}
