package pubsubtest

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/broker"
	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/envelope"
	"github.com/hyperdapr/dapr/pkg/runtime/app"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
	"github.com/hyperdapr/dapr/pkg/runtime/diagnostics"
	"github.com/hyperdapr/dapr/pkg/telemetry"
)

// strandedEvents checks that an app without a namespace learns of the events that wait under the names which earlier
// releases gave a component with the template {namespace}.
func strandedEvents(t *testing.T, spec component.Spec) {
	const topic = "look.n"
	former, current := spec, spec
	former.Metadata = broker.WithDefaults(spec.Metadata, map[string]string{"consumerID": ".shop"})
	current.Metadata = broker.WithDefaults(spec.Metadata, map[string]string{"consumerID": "default.shop"})
	current.Namespaced = true
	symptoms := func() (texts []string) {
		f := newFixture()
		f.symptoms = diagnostics.New(telemetry.Discard())
		f.open(t, new(droppingApp).serve(t, app.HTTP), "shop", current, "", to(topic))
		defer f.receive(t)()
		require.Contains(t, f.log.String(), "Earlier releases used no prefix")
		for _, s := range f.symptoms.Report(t.Context()).Symptoms {
			texts = append(texts, s.Name+": "+s.Error)
		}
		return texts
	}

	earlier := startWith(t, "shop", former, "", to(topic))
	earlier.publish(t, topic, 2)
	require.Empty(t, symptoms(), "the events of a topic that the app has never read are for other apps")
	pause := earlier.receive(t)
	require.NoError(t, earlier.Publish(t.Context(), "pubsub", topic, envelope.Event{}))
	earlier.awaitCounts(t, 0, 0)
	pause()
	require.Empty(t, symptoms())

	for range 3 {
		require.NoError(t, earlier.Publish(t.Context(), "pubsub", topic, envelope.Event{}))
	}
	found := symptoms()
	require.Len(t, found, 1)
	require.Regexp(t, `^the consumer \.shop of look\.n in pubsub: 3 events wait .* replace \{namespace\} with \.\{appID\}`, found[0])
}
