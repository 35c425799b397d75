package recipes

import (
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
)

// appImage returns an image in which root has run "dapr init", for another user.
func appImage(t *testing.T) image {
	t.Helper()
	bin := prepare(t)
	img := debianImage(t)
	for _, program := range []string{"/dapr", "/daprd", "/controlplane"} {
		img.mounts = append(img.mounts, mount{"--bind -r", bin + program, "/opt" + program})
	}
	img.Env = append(img.Env, "DAPR_RUNTIME_PATH=/runtime")
	builder := newNetwork(t).start(&container{name: "builder", image: img, command: []string{"dapr", "init"}})
	require.Zero(t, builder.Wait())
	img.dir = builder.dir
	img.User = "1000:1000"
	return img
}

func TestRunAsTheFirstProcess(t *testing.T) {
	img := appImage(t)
	run := func(flags, script string) []string {
		return append(strings.Fields("dapr run --app-id shop --dapr-http-port 3500 --dapr-listen-addresses 0.0.0.0 "+flags), "--", "sh", "-c", script)
	}

	t.Run("reaps orphans, and has the app's exit code", func(t *testing.T) {
		c := newNetwork(t).start(&container{
			name: "shop", image: img,
			command: run("--resources-path /tmp", `orphan=$(sleep 600 >/dev/null & echo $!); kill $orphan; while [ -e /proc/$orphan ]; do sleep 0.1; done; exit 7`),
		})
		require.Equal(t, 7, c.Wait())
		require.Contains(t, c.Log(), "set DAPR_SAME_USER_ONLY=false")
		require.Contains(t, c.Log(), `run "chown -R 1000 /runtime/.dapr/data"`)
	})

	t.Run("serves from a read-only container", func(t *testing.T) {
		n, volume := newNetwork(t), newDir(t)
		sh(t, volume, "chown 1000 .")
		c := n.start(&container{
			name: "shop", image: img, readOnly: true, env: []string{"DAPR_SAME_USER_ONLY=false"}, mounts: []mount{{"--bind", volume, "/runtime/.dapr/data"}},
			command: run("--app-port 8080", "exec python3 -m http.server 8080"),
		})
		c.WaitLog("You're up and running")
		caller := n.start(&container{name: "web", image: img, command: strings.Fields("daprd --app-id web")})
		await(t, caller.address, "invoke/shop/method/etc/hosts", "", "localhost")
		await(t, c.address, "state/statestore", `[{"key": "a", "value": "kept"}]`, "")
		await(t, c.address, "jobs/mail", `{"dueTime": "1h", "data": "kept", "overwrite": true}`, "")
		require.Zero(t, c.end(syscall.SIGTERM))
		require.Contains(t, c.Log(), "Exited Dapr successfully")
		require.NotContains(t, c.Log(), "read-only file system")

		n.start(c).WaitLog("You're up and running")
		await(t, c.address, "state/statestore/a", "", "kept")
		await(t, c.address, "jobs/mail", "", "kept")
		out, err := c.exec("dapr", "list")
		require.NoError(t, err)
		require.Contains(t, out, "shop")
	})
}
