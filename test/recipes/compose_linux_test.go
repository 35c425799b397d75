package recipes

import (
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/test/helpers/dockerengine"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
)

// awaitReplicas waits until each replica works, because the other one would hide its failure.
func awaitReplicas(t *testing.T, e *dockerengine.Engine, p *dockerengine.Project) {
	t.Helper()
	eventually.NoError(t, patience, func() error {
		for name, c := range p.Containers(t) {
			var err error
			switch {
			case !c.Running:
				err = fmt.Errorf("%s does not run", name)
			case strings.HasPrefix(name, "shop-") && strings.HasSuffix(name, "-dapr"):
				err = call(e.Client(), c.Address, "metadata", "", `"connectedWorkers":1`)
			case strings.HasSuffix(name, "-dapr"):
				err = call(e.Client(), c.Address, "healthz", "", "")
			}
			if err != nil {
				return err
			}
		}
		return nil
	})
}

func TestCompose(t *testing.T) {
	bin := prepare(t)
	e := dockerengine.Start(t, root)
	e.Load(t, runtimeArchive(t, bin))
	dir := copySample(t)
	require.NoError(t, os.WriteFile(dir+"/.env", []byte("POSTGRES_PASSWORD=secret\nDAPR_API_TOKEN="+token+"\n"), 0o600))
	p := e.Up(t, dir)
	awaitReplicas(t, e, p)

	c := &customer{t: t, client: e.Client()}
	names := slices.Sorted(maps.Keys(p.Containers(t)))
	for _, name := range names {
		c.survives("kill "+name, func() {
			p.Crash(t, name)
			awaitReplicas(t, e, p)
		})
	}
	for name, container := range p.Containers(t) {
		if name != "shop-1" && name != "shop-2" { // the worker of the JavaScript SDK exits without its sidecar
			require.Equal(t, 1, container.Restarts, "%s has ended by itself", name)
		}
	}
	// After a reboot, the engine ignores depends_on, and the services get each other's addresses.
	c.survives("reboot", func() {
		e.Reboot(t)
		awaitReplicas(t, e, p)
	})
	c.survives("replace all containers, and keep only the volumes", func() {
		p.Compose(t, "down", "--timeout", "0")
		p.Compose(t, "up", "--wait")
		awaitReplicas(t, e, p)
	})
	c.awaitReceipts(0)

	use := e.Command("sh", "-ec", `export HOME=$PWD PATH=$0:$PATH; `+commandsOf(t, "Use the apps"), bin)
	use.Dir = dir
	out, err := use.CombinedOutput()
	require.NoError(t, err, string(out))
	require.Contains(t, string(out), "prices")
	require.Regexp(t, `order-\d+ +COMPLETED`, string(out))
	c.await("invoke/payment/method/receipts/a1", "", `"total": 15,`)
}
