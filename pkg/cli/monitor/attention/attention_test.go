package attention

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/cli/client/source"
	"github.com/hyperdapr/dapr/pkg/cli/client/topics"
	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubernetes"
	"github.com/hyperdapr/dapr/pkg/cli/doctor/finding"
	"github.com/hyperdapr/dapr/pkg/cli/machine/apps"
	"github.com/hyperdapr/dapr/pkg/cli/monitor/traffic"
	"github.com/hyperdapr/dapr/pkg/protocol/symptom"
	"github.com/hyperdapr/dapr/pkg/protocol/topicapi"
)

var (
	longAgo = time.Now().Add(-time.Hour)
	cluster = source.Source{Cluster: new(kubernetes.Client), Namespace: "north"}
)

// shop returns an app with one replica for each report.
func shop(reports ...*symptom.Report) App {
	a := traffic.App{ID: "shop"}
	for _, r := range reports {
		a.Sidecars = append(a.Sidecars, traffic.Sidecar{Replica: source.Replica{Started: longAgo}, Asked: true, Report: r})
	}
	return NewApp(a, time.Now())
}

func TestABacklogHasStoppedOnlyIfNoReplicaMoves(t *testing.T) {
	reads := func(moving bool, err string) *symptom.Report {
		return &symptom.Report{Subscriptions: []symptom.Subscription{{PubSub: "bus", Topic: "orders", Moving: moving, Error: err}}}
	}
	failing := reads(false, "500")
	failing.Symptoms = []symptom.Symptom{{Subject: symptom.Subject{Kind: symptom.Events, Name: "bus", Topic: "orders"}}}
	young := shop(new(symptom.Report))
	young.Sidecars[0].Started = time.Now()
	for name, c := range map[string]struct {
		app    App
		oldest time.Time
		why    string
	}{
		"long, but moving":     {shop(reads(false, ""), reads(true, "")), longAgo, ""},
		"just published":       {shop(reads(false, "")), time.Now(), ""},
		"just started":         {young, longAgo, ""},
		"asleep":               {App{App: traffic.App{ID: "shop"}, Asleep: true}, longAgo, ""},
		"an earlier release":   {shop(nil), longAgo, ""},
		"of another namespace": {App{}, time.Now().Add(-unseenPatience / 2), ""},
		"removed for good":     {App{}, time.Now().Add(-unseenPatience - time.Minute), "no sidecar of shop reads this topic"},
		"listed as failing":    {shop(failing), longAgo, ""},
		"not delivered":        {shop(reads(false, "")), longAgo, "the broker does not deliver them"},
		"in a long pause":      {shop(reads(false, "500")), longAgo, "500"},
		"not subscribed":       {shop(new(symptom.Report)), longAgo, "no sidecar of shop reads this topic"},
	} {
		sub := topics.Subscriber{AppID: "shop", Subscription: topicapi.Subscription{PubSub: "bus", Topic: "orders", Waiting: &topicapi.Count{Events: 9, Oldest: c.oldest}}}
		assert.Equal(t, c.why, System{Rows: []App{c.app}}.whyStopped(cluster, sub), name)
	}
}

func TestReplicasShareAnItemWithTheLastError(t *testing.T) {
	report := func(err string, last time.Time) *symptom.Report {
		return &symptom.Report{Symptoms: []symptom.Symptom{{Subject: symptom.Subject{Kind: symptom.Activity, Name: "pay"}, Error: err, Count: 3, Since: longAgo, Last: last}}}
	}
	items, _ := System{Rows: []App{shop(report("old", longAgo), report("new", time.Now()))}}.Items()
	require.Len(t, items, 1)
	assert.Equal(t, "The activity pay of shop is failing", items[0].Title)
	assert.Regexp(t, `^6 failures since 1h.* Last error, .*: new$`, items[0].Text)
	assert.Equal(t, "dapr logs --app-id shop -k --namespace north", items[0].Command(cluster))
}

func TestFailingCallsLeadToTheLogOfTheCallee(t *testing.T) {
	bank := shop(new(symptom.Report))
	bank.ID = "bank"
	bank.Sidecars[0].Metadata.Actors.Hosted = []struct{ Type string }{{"Account"}}
	for subject, want := range map[symptom.Subject]string{
		{Kind: symptom.Calls, Name: "bank"}: "bank", {Kind: symptom.Calls, Name: "bnak"}: "shop",
		{Kind: symptom.Actor, Name: "Account"}: "bank", {Kind: symptom.Actor, Name: "Unhosted"}: "shop",
	} {
		items, _ := System{Rows: []App{bank, shop(&symptom.Report{Symptoms: []symptom.Symptom{{Subject: subject}}})}}.Items()
		require.Len(t, items, 1)
		assert.Contains(t, items[0].Command(cluster), "dapr logs --app-id "+want, subject)
	}
}

func TestATaskThatCrashesWorkersLeadsToItsInstance(t *testing.T) {
	crash := symptom.Symptom{Subject: symptom.Subject{Kind: symptom.Crash, Name: "merge", Reason: "activity"}, Instance: "r1"}
	item := OfSymptom("shop", crash)
	assert.Equal(t, "The activity merge keeps crashing the workers of shop", item.Title)
	assert.Contains(t, item.Command(cluster), "dapr workflow explain r1")
}

func TestAHarmfulSettingOfAServerIsAWarning(t *testing.T) {
	item := OfSymptom("shop", symptom.Symptom{Subject: symptom.Subject{Kind: symptom.ServerSetting, Name: "carts", Reason: "fsync"}, Error: "Turn it on"})
	assert.Equal(t, "warn", item.Tone)
	assert.Equal(t, "shop: the server of carts has a harmful setting (fsync)", item.Title)
	assert.Equal(t, "Turn it on", item.Text)
}

func TestAnActivityThatHangsLeadsToItsInstance(t *testing.T) {
	item := OfSymptom("shop", symptom.Symptom{Subject: symptom.Subject{Kind: symptom.Hang, Name: "merge"}, Count: 2, Instance: "r1"})
	assert.Equal(t, "The activity merge of shop seems to hang, in 2 tasks", item.Title)
	assert.Contains(t, item.Command(cluster), "dapr workflow explain r1")
}

func TestAHeldActivityLeadsToItsInstance(t *testing.T) {
	item := OfSymptom("shop", symptom.Symptom{Subject: symptom.Subject{Kind: symptom.Held, Name: "order"}, Count: 2, Instance: "r1"})
	assert.Equal(t, "An activity is held in 2 instances of the workflow order in shop", item.Title)
	assert.Contains(t, item.Command(cluster), "dapr workflow explain r1")
}

func TestAQueueThatDoesNotMoveCountsTheTasksOfAllReplicas(t *testing.T) {
	queue := symptom.Symptom{Subject: symptom.Subject{Kind: symptom.Queue, Name: "embed", Reason: "activity"}, Error: "held by", Count: 6, Since: longAgo, Instance: "r1"}
	report := &symptom.Report{Symptoms: []symptom.Symptom{queue}}
	items, _ := System{Rows: []App{shop(report, report)}}.Items()
	require.Len(t, items, 1)
	assert.Equal(t, "The queue of the activity embed does not move in shop, with 12 tasks", items[0].Title)
	assert.Regexp(t, "^Since 1h.* ago: held by$", items[0].Text)
	assert.Contains(t, items[0].Command(cluster), "dapr workflow explain r1")
}

func TestRejectedWritesNameTheirCollection(t *testing.T) {
	subject := symptom.Subject{Kind: symptom.Rejected, Name: "vectorstore", Topic: "chunks", Reason: "write"}
	items, _ := System{Rows: []App{shop(&symptom.Report{Symptoms: []symptom.Symptom{{Subject: subject, Error: "wrong length", Count: 3, Since: longAgo}}})}}.Items()
	require.Len(t, items, 1)
	assert.Equal(t, `The store vectorstore keeps rejecting writes of shop in "chunks"`, items[0].Title)
	assert.Contains(t, items[0].Text, "wrong length")
}

func TestRefusedRequestsNameTheirComponentAndOperation(t *testing.T) {
	for component, title := range map[string]string{
		"filestore": "The sidecar of shop keeps refusing requests to filestore (SetBinaryFile)",
		"":          "The sidecar of shop keeps refusing requests (SetBinaryFile)",
	} {
		subject := symptom.Subject{Kind: symptom.Refused, Name: component, Reason: "SetBinaryFile"}
		items, _ := System{Rows: []App{shop(&symptom.Report{Symptoms: []symptom.Symptom{{Subject: subject, Error: "raise maxSize", Count: 3, Since: longAgo}}})}}.Items()
		require.Len(t, items, 1)
		assert.Equal(t, title, items[0].Title)
		assert.Contains(t, items[0].Text, "raise maxSize")
	}
}

func TestAScopeIsMisspelledOnlyIfNoAppHasTheName(t *testing.T) {
	app := shop(&symptom.Report{Symptoms: []symptom.Symptom{{Subject: symptom.Subject{Kind: symptom.Scope, Name: "shops"}}}})
	assert.Len(t, System{Rows: []App{app}}.symptoms(), 1)
	assert.Empty(t, System{Rows: []App{app, {App: traffic.App{ID: "shops"}}}}.symptoms())
}

func TestMetricsCountOnlyForSidecarsWithoutSymptoms(t *testing.T) {
	toStore := traffic.Edge{From: traffic.Node{Kind: traffic.KindApp, Name: "shop"}, To: traffic.Node{Kind: traffic.KindStore, Name: "db"}}
	for report, entries := range map[*symptom.Report]int{nil: 1, {}: 0} {
		items, _ := System{Rows: []App{shop(report)}, Edges: map[traffic.Edge]traffic.Rate{toStore: {Total: 900, Failed: 1, Failing: true}}}.Items()
		assert.Len(t, items, entries)
	}
}

func TestAnAppMayTakeTimeToStart(t *testing.T) {
	for started, entries := range map[time.Time]int{time.Now(): 0, longAgo: 2} {
		sidecar := traffic.Sidecar{Replica: source.Replica{Started: started}, Asked: true, Unready: "the app does not listen"}
		items, pending := OfApps([]App{NewApp(traffic.App{ID: "db", Sidecars: []traffic.Sidecar{sidecar}}, time.Now()), {Health: Health{State: Waiting}}})
		assert.Len(t, items, entries)
		assert.Equal(t, entries == 0, pending)
	}
}

func TestAWaitNeedsAttentionOnlyWhenTheStartStandsStill(t *testing.T) {
	healthy := func(id string, started time.Time) []App {
		sidecar := traffic.Sidecar{Replica: source.Replica{Started: started}, Asked: true}
		return []App{NewApp(traffic.App{ID: id, Sidecars: []traffic.Sidecar{sidecar}}, time.Now())}
	}
	for name, c := range map[string]struct {
		running []App
		since   time.Time
		entries int
	}{
		"no sidecar has registered yet":          {nil, time.Now(), 0},
		"the dependency has just become healthy": {healthy("payment", time.Now()), longAgo, 0},
		"the dependency is about to register":    {healthy("prices", time.Now()), longAgo, 0},
		"the dependency does not complete":       {healthy("payment", longAgo), longAgo, 1},
		"the dependency does not register":       {nil, longAgo, 1},
		"the run of an older release":            {nil, time.Time{}, 1},
	} {
		wait := apps.Inactive{ID: "shop", WaitsFor: []string{"payment"}, WaitsSince: c.since}
		items, pending := OfApps(WithMissing(c.running, []apps.Inactive{wait}, nil, nil))
		assert.Len(t, items, c.entries, name)
		assert.Equal(t, c.entries == 0, pending, name)
	}
}

func TestAMisspelledTopic(t *testing.T) {
	app := traffic.Node{Kind: traffic.KindApp, Name: "shop"}
	for received, entries := range map[int]int{0: 1, 5: 0} {
		s := System{Edges: map[traffic.Edge]traffic.Rate{
			{From: app, To: traffic.Node{Kind: traffic.KindTopic, Name: "order"}}:  {Total: 1},
			{From: app, To: traffic.Node{Kind: traffic.KindTopic, Name: "audit"}}:  {Total: 1},
			{From: traffic.Node{Kind: traffic.KindTopic, Name: "orders"}, To: app}: {Total: received},
		}}
		assert.Len(t, s.misspelledTopics(), entries)
	}
}

func TestSaturatedComponentHasItsRemedy(t *testing.T) {
	for refused, title := range map[int]string{
		0:  "warn: The component statestore of shop is saturated",
		12: "bad: The component statestore of shop is saturated, and has refused 12 calls",
	} {
		subject := symptom.Subject{Kind: symptom.Saturated, Name: "statestore"}
		items, _ := System{Rows: []App{shop(&symptom.Report{Symptoms: []symptom.Symptom{{Subject: subject, Count: refused, Since: longAgo}}})}}.Items()
		require.Len(t, items, 1)
		assert.Equal(t, title, items[0].Tone+": "+items[0].Title)
		assert.Contains(t, items[0].Text, "raise its connection pool")
	}
}

func TestLackOfMemoryBlamesNoComponent(t *testing.T) {
	item := OfSymptom("shop", symptom.Symptom{Subject: symptom.Subject{Kind: symptom.Saturated, Name: symptom.Memory}, Count: 2})
	assert.Equal(t, "The sidecar of shop is short of memory, and has refused 2 calls", item.Title)
	assert.NotContains(t, item.Text, "connection pool")
}

func TestAnAppIsDownOnlyIfAllItsReplicasAre(t *testing.T) {
	healthy := traffic.Sidecar{Asked: true}
	broken := traffic.Sidecar{Asked: true, Unready: "no database"}
	young := traffic.Sidecar{Replica: source.Replica{Started: time.Now()}, Asked: true, Unready: "no database"}
	finished := traffic.Sidecar{Replica: source.Replica{Phase: source.PodCompleted}}
	of := func(all ...traffic.Sidecar) App { return NewApp(traffic.App{ID: "shop", Sidecars: all}, time.Now()) }

	assert.True(t, of(broken, broken).Down)
	assert.True(t, of(broken, young).Starting)
	assert.False(t, of(healthy, young).Starting)
	for _, other := range []traffic.Sidecar{healthy, young, finished, {Asked: true, Silent: "no permission"}} {
		assert.False(t, of(broken, other).Down)
	}
	assert.Equal(t, "Other replicas serve. no database", of(broken, healthy).Health.Why)
	items, _ := OfApps([]App{of(finished)})
	assert.Empty(t, items)
}

// The sidecar of such an app is ready, and has no symptom for half a minute.
func TestAnAppThatFailsItsHealthChecksIsNoReadyReplica(t *testing.T) {
	sidecar := traffic.Sidecar{Asked: true, Report: &symptom.Report{AppIsDown: true}}
	of := func(s traffic.Sidecar) App {
		return NewApp(traffic.App{ID: "shop", Sidecars: []traffic.Sidecar{s}}, time.Now())
	}
	assert.True(t, of(sidecar).Starting, "it may be restarting")
	sidecar.Report.Symptoms = []symptom.Symptom{{Subject: symptom.Subject{Kind: symptom.AppDown}}}
	assert.True(t, of(sidecar).Down)
	sidecar.Started = time.Now()
	assert.True(t, of(sidecar).Starting)
}

func TestAMissingTokenTurnsNoOldFailureIntoAnItem(t *testing.T) {
	app := shop(nil)
	app.Sidecars[0].Refuses = true
	app.Now.Failing = true
	items, _ := System{Rows: []App{app}}.Items()
	assert.Empty(t, items)
}

func TestWhatWasNotCheckedHasNotPassed(t *testing.T) {
	skipped := []finding.Finding{{Level: finding.Info, NotChecked: "certificates"}}
	src := source.Source{Examine: func(context.Context) []finding.Finding { return skipped }}
	assert.Equal(t, &Findings{NotChecked: skipped}, Examine(t.Context(), src, "dapr doctor"))
}

func TestACrashingPodLeadsToTheLogOfItsApp(t *testing.T) {
	report := &symptom.Report{Symptoms: []symptom.Symptom{{Subject: symptom.Subject{Kind: symptom.AppDown}}}}
	replicas := shop(new(symptom.Report), report).App
	replicas.Sidecars[1].PodUnready = true
	replicas.Sidecars[1].Exit = kubernetes.Exit{Namespace: "north", Pod: "shop-2", Container: "app"}
	items, _ := System{Rows: []App{NewApp(replicas, time.Now())}}.Items()
	require.Len(t, items, 2)
	src := cluster
	src.Flags = []string{"--context", "my cluster"}
	for _, item := range items {
		assert.Equal(t, "kubectl logs shop-2 -n north -c app --context 'my cluster'", item.Command(src))
	}
}
