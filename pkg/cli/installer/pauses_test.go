package installer

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/kubernetes/fake"

	"github.com/hyperdapr/dapr/pkg/cli/cluster/helm"
	"github.com/hyperdapr/dapr/pkg/cli/cluster/installation"
	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubernetes"
)

const (
	placementOutage   = "Actors, reminders and workflows pause for up to about 35s, because placement restarts without a second replica" + runningTurns
	runningTurns      = ". Running actor turns can finish, unless an older placement or sidecar aborts them. New actor calls wait, and by default fail after 30s"
	schedulerOutage   = "Jobs, reminders, delayed events and workflows pause for up to about 35s, because the scheduler restarts without a second replica"
	placementFailover = "Actors, reminders and workflows can pause for a few seconds each time that the leader of placement is replaced"
	schedulerFailover = "Jobs, reminders, delayed events and workflows can pause for a few seconds each time that the leader of the scheduler is replaced"
)

func TestThePlanStatesEachPause(t *testing.T) {
	const (
		ha         = "global.ha.enabled=true"
		everything = "global.logAsJson=true" // it restarts every service
		// Each service has one replica, which may not share a node with its successor.
		lone = ha + ",global.ha.replicaCount=1,global.ha.podAntiAffinityPolicy=required,global.scheduler.enabled=false,global.actors.enabled=false"

		operatorOutage = "New sidecars and changes of resources wait for up to about 35s, because the only replica of the operator must end before the new one starts"
		sentryOutage   = "New sidecars and renewals of certificates wait for up to about 35s, because the only replica of sentry must end before the new one starts"
		injectorCause  = " for up to about 35s, because the only replica of the injector must end before the new one starts"
	)
	for name, tt := range map[string]struct {
		installed, change string
		want              []string
	}{
		"one replica":    {"", everything, []string{placementOutage, schedulerOutage}},
		"three replicas": {ha, everything, []string{placementFailover, schedulerFailover}},
		"three replicas that avoid each other": {
			ha + ",global.ha.podAntiAffinityPolicy=required", everything, []string{placementFailover, schedulerFailover},
		},
		"only the scheduler has three":    {"dapr_scheduler.replicaCount=3", everything, []string{placementOutage, schedulerFailover}},
		"only the scheduler restarts":     {"", "dapr_scheduler.logLevel=debug", []string{schedulerOutage}},
		"only Deployments restart":        {"", "dapr_operator.logLevel=debug,dapr_sentry.logLevel=debug,dapr_sidecar_injector.logLevel=debug", nil},
		"a StatefulSet changes, no pod":   {"", "dapr_placement.statefulsetAnnotations.team=shop", nil},
		"a StatefulSet is created again":  {"dapr_placement.cluster.forceInMemoryLog=false", "dapr_placement.volumeclaims.storageSize=3Gi", []string{placementOutage}},
		"the scheduler is added":          {"global.scheduler.enabled=false", "global.scheduler.enabled=true", nil},
		"placement is turned off":         {"", "dapr_placement.scaleZero=true", []string{"Actors, reminders and workflows pause for as long as placement is turned off"}},
		"high availability is turned off": {ha, "global.ha.enabled=false", []string{placementOutage, schedulerOutage}},
		"high availability is turned on": {
			"", ha, []string{placementOutage, schedulerOutage, "The scheduler's pause can occur twice, because its new replicas are added in a second step"},
		},
		"the operator has the ports of its node": {"dapr_operator.hostNetwork=true", "dapr_operator.logLevel=debug", []string{operatorOutage}},
		"no pod may start beside its predecessor": {
			lone, everything, []string{operatorOutage, sentryOutage, "New pods start without a sidecar" + injectorCause},
		},
		"the webhook must respond": {
			lone + ",dapr_sidecar_injector.webhookFailurePolicy=Fail", "dapr_sidecar_injector.logLevel=debug", []string{"New pods are rejected" + injectorCause},
		},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t)
			f.mustInstall(t, strings.Fields(tt.installed)...)
			p := f.plan(t, set(tt.change))
			require.False(t, p.Empty())
			require.Equal(t, tt.want, p.Pauses)
		})
	}
}

func TestPausesFollowThePods(t *testing.T) {
	var pods []runtime.Object
	// A start of 0 stands for a pod that is not ready.
	for workload, starts := range map[string][]time.Duration{
		"dapr-placement-server": {20 * time.Second, 0, 7 * time.Second},
		kubernetes.Scheduler:    {time.Minute}, // somebody has scaled it down
	} {
		for i, start := range starts {
			pod := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{
				Namespace: installation.DefaultNamespace, Name: fmt.Sprint(workload, "-", i), CreationTimestamp: metav1.NewTime(now),
				Labels: map[string]string{"app": workload, "app.kubernetes.io/part-of": "dapr", "app.kubernetes.io/instance": release},
			}}
			if start > 0 {
				pod.Status.Conditions = []corev1.PodCondition{{Type: corev1.PodReady, Status: corev1.ConditionTrue, LastTransitionTime: metav1.NewTime(now.Add(start))}}
			}
			pods = append(pods, pod)
		}
	}
	f := newFixture(t)
	f.mustInstall(t, "global.ha.enabled=true")
	f.images.cluster = fake.NewClientset(pods...)
	require.Equal(t, []string{
		"Actors, reminders and workflows pause for up to about 45s, because placement restarts while only 2 of its 3 replicas are ready" + runningTurns,
		strings.Replace(schedulerOutage, "35s", "1m35s", 1),
	}, f.plan(t, set("global.logAsJson=true")).Pauses)
}

func TestUndoingAnUnfinishedUpgradePauses(t *testing.T) {
	f := newFixture(t)
	f.mustInstall(t)
	require.NoError(t, f.Upgrade(t.Context(), f.plan(t, set("dapr_scheduler.logLevel=debug")), f.cluster))
	f.helm.Releases[0].Status, f.helm.Releases[1].Status = helm.Deployed, helm.Failed
	require.Equal(t, []string{schedulerOutage}, f.plan(t, set()).Pauses)
}
