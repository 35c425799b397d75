package attention

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/protocol/symptom"
)

func TestWaitingWorkHasACommandThatDropsIt(t *testing.T) {
	for want, subject := range map[string]symptom.Subject{
		"dapr topics purge refunds --app-id shop --pubsub bus": {Kind: symptom.Events, Name: "bus", Topic: "refunds"},
		"dapr scheduler delete-all --failing app/shop":         {Kind: symptom.Jobs},
		"dapr scheduler delete-all --failing actor/Cart":       {Kind: symptom.Reminders, Name: "Cart"},
	} {
		report := &symptom.Report{Symptoms: []symptom.Symptom{{Subject: subject, Error: "404", Count: 3, Since: longAgo}}}
		items, _ := System{Source: cluster, Rows: []App{shop(report)}}.Items()
		require.Len(t, items, 1)
		require.Contains(t, items[0].Text, want+" -k --namespace north")
	}
}

func TestNoCommandIsSuggestedThatTheBrokerLacks(t *testing.T) {
	subject := symptom.Subject{Kind: symptom.Events, Name: "bus", Topic: "refunds"}
	app := shop(&symptom.Report{Symptoms: []symptom.Symptom{{Subject: subject, Error: "404", Count: 3, Since: longAgo}}})
	app.Sidecars[0].Metadata.Components = []struct{ Name, Type string }{{Name: "bus", Type: "pubsub.rabbitmq"}}
	items, _ := System{Source: cluster, Rows: []App{app}}.Items()
	require.Len(t, items, 1)
	require.NotContains(t, items[0].Text, "topics purge")
}
