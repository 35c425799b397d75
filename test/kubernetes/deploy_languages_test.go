//go:build kubernetes

package kubernetes

import (
	"os"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestDeployOtherProjects(t *testing.T) {
	c, e := startedCluster(t).withEngine(t)
	c.loadServers(t)
	registry := c.startRegistry(t, e, "")
	flags := []string{"--image-registry", registry.Host + "/team", "--yes", "--set", "defaults.minReadySeconds=1,defaults.drainSeconds=0"}
	defer c.removeProjects(t, "hello", "javascript", "go", "java")

	t.Run("hello", func(t *testing.T) {
		p := c.restrictedProject(t, "hello")
		p.flags = flags
		out, err := c.run(t, "cp", "-r", "../../samples/hello", c.home)
		require.NoError(t, err, out)
		require.NoError(t, os.RemoveAll(p.path("node/node_modules")))
		e.ProvideBases(t, p.path("node/Dockerfile"))
		e.ProvideBases(t, p.path("python/Dockerfile"))

		p.edit(t, "node/Dockerfile", "USER 65532", "USER node")
		p.edit(t, "python/Dockerfile", "USER ", "# USER ")
		require.Contains(t, c.daprFails(t, p.args()...), "runs as root, which the namespace")
		require.NotContains(t, registry.Requests(), "PUT ")
		c.kubectl(t, "label", "namespace", p.name, "pod-security.kubernetes.io/enforce-")
		require.NotContains(t, c.dapr(t, p.args()...), "Store your login")
		p.awaitGet(t, "nodeapp", "order", `"orderId":`)
		c.dapr(t, "undeploy", "-f", p.name)
	})

	for _, language := range []string{"javascript", "go", "java"} {
		t.Run(language, func(t *testing.T) {
			p := c.newProject(t, e, language, language)
			p.flags = flags
			c.dapr(t, p.args()...)
			p.order(t, "piano-1", 5000)

			// A new variable makes the command replay the waiting order with this language's SDK.
			out := c.dapr(t, p.args("--set", "apps.orders.env.CHANGED=yes")...)
			require.Contains(t, out, "✅  Replaying 1 workflow of orders")
			p.invoke(t, "orders", "-m", "orders/piano-1/approve")
			p.awaitGet(t, "billing", "invoices/piano-1", "5000")
			c.dapr(t, "undeploy", "-f", p.name)
		})
	}
}
