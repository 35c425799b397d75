//go:build kubernetes

package kubernetes

import (
	"fmt"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/test/helpers/eventually"
)

// revocationTraffic calls actors on all replicas of the shop, and writes to the scheduler. It ends at the first failure,
// or when its first job has been deleted.
const revocationTraffic = `
	await post("jobs/traffic", { dueTime: "1h" });
	let rounds = 0;
	do {
		await post("actors/Cart/traffic" + (rounds % 20) + "/method/add", {});
		await post("jobs/scratch", { dueTime: "1h", overwrite: true });
		if (++rounds === 20) console.log("flowing");
		await new Promise((resolve) => setTimeout(resolve, 200));
	} while (!/not found/i.test(await (await call("GET", "jobs/traffic", "")).text()));
	await textOf(await call("DELETE", "jobs/scratch", ""));
	console.log(rounds + " rounds");`

// inShop returns the arguments of kubectl that run JavaScript in a pod of the shop.
func inShop(pod, script string) []string {
	const prelude = `import { call, textOf } from "./sidecar.mjs"; const post = async (path, body) => textOf(await call("POST", path, "", body));`
	return []string{"exec", pod, "-c", "app", "--", "node", "--input-type=module", "-e", prelude + script}
}

// revokeKeyUnderTraffic needs a running receiver, and leaves a signed workflow for restartSidecarInOldPod.
func (m *moving) revokeKeyUnderTraffic(t *testing.T, c cluster) {
	a := m.admin
	a.dapr(t, ofShop("workflow", "run", "-k", "order", "-i", "revoked", `--input={"data": {"id": "revoked", "item": "hat", "count": 20}}`)...)
	a.awaitOutput(t, "TimerCreated", "workflow", "history", "-k", "revoked")
	pod := a.podsIn(t, moveNamespace, "app=shop")[0].Metadata.Name
	a.kubectl(t, "scale", "deployment/shop", "--replicas=2")
	a.kubectl(t, "rollout", "status", "deployment/shop", "--timeout=180s")
	traffic := a.start(t, filepath.Join(a.bin, "kubectl"), inShop(pod, revocationTraffic)...)
	traffic.await(t, "flowing")

	revoke := []string{"mtls", "renew-certificate", "-k", "--revoke"}
	killed := c.start(t, c.cli, revoke...)
	killed.await(t, "have certificates of the new key")
	require.NoError(t, killed.cmd.Process.Kill())
	c.waitForFinding(t, "certificates", "warning", "old key is unfinished")
	require.Regexp(t, `(?s)Continuing the revocation.*refuse them: ([6-9]|\d\d)`, c.dapr(t, revoke...))
	for _, f := range c.doctor(t) {
		require.NotRegexp(t, "old key is unfinished|caBundle", f.Found)
	}

	a.kubectl(t, inShop(pod, `await textOf(await call("DELETE", "jobs/traffic", ""));`)...)
	require.Zero(t, traffic.exitCode(t))
	t.Log(traffic.text())
	a.kubectl(t, "scale", "deployment/shop", "--replicas=1")
	a.kubectl(t, "rollout", "status", "deployment/shop", "--timeout=180s")
}

// restartSidecarInOldPod restarts a sidecar whose environment has only the root from before the revocation.
func (m *moving) restartSidecarInOldPod(t *testing.T, c cluster) {
	a := m.admin
	pod := a.podsIn(t, moveNamespace, "app=shop")[0].Metadata.Name
	sidecar := func(field string) string {
		const each = `{.status.containerStatuses[?(@.name=="daprd")].%[1]s}{.status.initContainerStatuses[?(@.name=="daprd")].%[1]s}`
		return a.kubectl(t, "get", "pod", pod, "-o", "jsonpath="+fmt.Sprintf(each, field))
	}
	c.waitForFinding(t, "workloads", "info", pod+" was created with a root certificate that has been revoked")
	before := sidecar("restartCount")
	a.kubectl(t, inShop(pod, `await post("shutdown", {});`)...)
	eventually.Within(t, 3*time.Minute, func() bool { return sidecar("restartCount") != before && sidecar("ready") == "true" }, "the sidecar has restarted")
	a.awaitOutput(t, "", "workflow", "raise-event", "-k", "revoked/approval", "--input", "true")
	a.awaitOutput(t, "(?m)^revoked$", "workflow", "list", "-k", "--filter-status", "COMPLETED", "-o", "ids")
}
