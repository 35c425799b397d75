//go:build kubernetes

package kubernetes

import (
	"encoding/json"
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/test/helpers/eventually"
)

// TestRollback follows docs/guide/upgrading.md without high availability, under traffic: from the previous release to today's,
// and back. Jobs, a reminder and workflows that today's release has stored must go on. It leaves the cluster as it was.
func TestRollback(t *testing.T) {
	c := startedCluster(t)
	tr := &traffic{c: c}
	c.runSteps(t, []step{
		{name: "the traffic starts under the previous release", do: tr.startOnOneNode(initialisePrevious)},
		{name: "the control plane is upgraded", do: tr.step(upgradeWithPauses, calls)},
		{name: "the sidecars are upgraded", do: tr.replaceSidecars},
		{name: "the release is rolled back", do: tr.rollBack},
		{name: "everything is removed", do: tr.endOnOneNode},
	})
	c.removeImages(t, "/dapr:"+previousVersion)
}

// newerValue stands for a value of today's chart that the previous release rejects.
const newerValue = "grafanaDashboards.enabled"

func initialisePrevious(t *testing.T, c cluster) {
	c.load(t, c.previousImage(t))
	c.previous(t).dapr(t, "init", "-k", "-n", controlPlane, "--wait", "--timeout", "240")
}

func upgradeWithPauses(t *testing.T, c cluster) {
	plan, _, _ := strings.Cut(c.dapr(t, "upgrade", "-k", "--timeout", "300", "--set", newerValue+"=true"), "Trying the new image")
	require.Regexp(t, `Actors, reminders and workflows pause for up to about \S+, because placement restarts without a second replica`, plan)
	require.Regexp(t, `Jobs, .* pause for up to about \S+, because the scheduler restarts without a second replica`, plan)
	require.Equal(t, 2, strings.Count(plan, "for up to about"), "the other services start a pod before they end one")
}

// rollBack stores work with today's release, and checks it under the previous one.
func (tr *traffic) rollBack(t *testing.T, c cluster) {
	previous := c.previous(t)
	clock := tr.reminders()
	clock.clock(t, "start")
	clock.waitForReminders(t)
	ticks := clock.clock(t, "get")
	c.dapr(t, "invoke", "-k", "--app-id", "shop", "--method", "repeat/often/1s")
	c.dapr(t, "invoke", "-k", "--app-id", "shop", "--method", "repeat/rarely/1000h")
	c.waitForFirings(t, "often")
	often, rarely := c.job(t, "often"), c.job(t, "rarely")

	underWorkflows(func(t *testing.T, c cluster) {
		c.dapr(t, "scheduler", "export", "-k", "-o", filepath.Join(t.TempDir(), "jobs.backup"))
		require.Contains(t, c.dapr(t, "upgrade", "-k", "--unset", newerValue), "No work of the apps pauses")
		tr.step(func(t *testing.T, _ cluster) { previous.dapr(t, "upgrade", "-k", "--timeout", "300") }, calls)(t, c)
		for name, s := range previous.services(t) {
			require.Contains(t, s.Version, previousVersion, name)
		}
		tr.replaceSidecars(t, previous)
		for _, p := range c.pods(t, "app in (counters,shop,traffic)") {
			require.Contains(t, p.sidecarImage(), previousVersion, p.Metadata.Name)
		}
		require.Contains(t, previous.dapr(t, "workflow", "list", "-k", "--app-id", "counters"), "RUNNING")
		previous.dapr(t, "workflow", "recover", "--all", "-k", "--app-id", "counters")
	})(t, c)

	status(t, previous)
	clock = tr.reminders() // the pod is new
	require.Greater(t, clock.clock(t, "get"), ticks)
	clock.waitForReminders(t)
	previous.waitForFirings(t, "often")
	require.Equal(t, often.Begin, previous.job(t, "often").Begin)
	require.Equal(t, rarely, previous.job(t, "rarely"))
}

// storedJob has the fields of "dapr jobs get" that the test reads.
type storedJob struct {
	Schedule    string
	Begin, Next time.Time
	Count       int
}

// job returns a job of the app shop.
func (c cluster) job(t *testing.T, name string) (job storedJob) {
	t.Helper()
	var jobs []storedJob
	require.NoError(t, json.Unmarshal([]byte(c.dapr(t, "jobs", "get", "-k", "app/shop/"+name, "-o", "json")), &jobs))
	require.Len(t, jobs, 1)
	require.NotZero(t, jobs[0].Next)
	return jobs[0]
}

// waitForFirings waits until the app has handled two more firings of a job.
func (c cluster) waitForFirings(t *testing.T, name string) {
	t.Helper()
	before := c.job(t, name).Count
	eventually.NoError(t, time.Minute, func() error {
		if now := c.job(t, name).Count; now < before+2 {
			return fmt.Errorf("the job %s has fired %d times, and %d times before", name, now, before)
		}
		return nil
	})
}
