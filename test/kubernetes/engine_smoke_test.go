//go:build kubernetes

package kubernetes

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/test/helpers/baseimages"
	"github.com/hyperdapr/dapr/test/helpers/dockerengine"
)

// TestEngine checks the engine, the registries and the servers' images without Dapr.
func TestEngine(t *testing.T) {
	c, e := startedCluster(t).withEngine(t)
	c.loadServers(t)
	c.kubectl(t, "apply", "-f", "testdata/engine.yaml")
	defer c.kubectl(t, "delete", "namespace", "engine")
	inPod := func(t *testing.T, pod string, command ...string) (string, error) {
		return c.tryKubectl(t, append([]string{"exec", "-n", "engine", pod, "--"}, command...)...)
	}
	// runBuilt builds and pushes an image, and expects a pod to print the image's text.
	runBuilt := func(t *testing.T, name, host string) {
		dir, image := t.TempDir(), host+"/team/"+name+":1"
		dockerfile := "FROM " + baseimages.Redis + "\nRUN echo " + name + " >/text\nUSER 65532\nCMD cat /text\n"
		require.NoError(t, os.WriteFile(filepath.Join(dir, "Dockerfile"), []byte(dockerfile), 0o600))
		for _, args := range [][]string{{"build", "--tag", image, dir}, {"push", image}} {
			out, err := c.run(t, "docker", args...)
			require.NoError(t, err, out)
		}
		c.kubectl(t, "run", name, "--image", image, "--restart=Never", `--overrides={"spec": {"imagePullSecrets": [{"name": "engine"}]}}`)
		defer c.kubectl(t, "delete", "pod", name)
		c.kubectl(t, "wait", "pod/"+name, "--for=jsonpath={.status.phase}=Succeeded", "--timeout=120s")
		require.Equal(t, name, c.kubectl(t, "logs", name))
	}
	e.Provide(t, baseimages.Redis)

	c.runSteps(t, []step{
		{name: "the node pulls what the engine has pushed", do: func(t *testing.T, c cluster) {
			r := c.startRegistry(t, e, "")
			runBuilt(t, "public", r.Host)
			require.Contains(t, r.Requests(), "GET /v2/team/public/blobs/")
		}},
		{name: "a private registry needs its password", do: func(t *testing.T, c cluster) {
			r := c.startRegistry(t, e, registryPassword)
			catalog := "http://" + r.Host + "/v2/_catalog"
			out, err := c.run(t, "curl", "--silent", catalog)
			require.NoError(t, err)
			require.Contains(t, out, "the password is missing")

			e.Login(t, r)
			c.kubectl(t, "create", "secret", "docker-registry", "engine", "--from-file=.dockerconfigjson="+filepath.Join(e.ConfigDir(), "config.json"))
			defer c.kubectl(t, "delete", "secret", "engine")
			runBuilt(t, "private", r.Host)
			out, err = c.run(t, "curl", "--silent", "--user", dockerengine.RegistryUser+":"+r.Password, catalog)
			require.NoError(t, err)
			require.Contains(t, out, "team/private")
		}},
		{name: "the servers run in restricted pods, and need their passwords", do: func(t *testing.T, c cluster) {
			c.kubectl(t, "rollout", "status", "-n", "engine", "statefulset", "--timeout=180s")
			const query = `psql -h $POD_IP -U postgres -Atc "select 6 * 7"`
			out, err := inPod(t, "postgres-0", "sh", "-c", "PGPASSWORD=$POSTGRES_PASSWORD "+query)
			require.NoError(t, err, out)
			require.Equal(t, "42\n", out)
			out, _ = inPod(t, "postgres-0", "sh", "-c", "PGPASSWORD=wrong "+query)
			require.Contains(t, out, "password authentication failed")

			out, err = inPod(t, "redis-0", "sh", "-c", "timeout 30 redis-cli ping; unset REDISCLI_AUTH; redis-cli ping")
			require.NoError(t, err, out)
			require.Regexp(t, `^PONG\nNOAUTH`, out)
		}},
	})
}
