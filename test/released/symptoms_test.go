//go:build linux

package released

import "net/http"

const symptoms = "/v1.0-alpha1/symptoms"

// symptomOutput is output for what needs attention: a dropped event, and an event that no workflow step takes.
func symptomOutput(m *machine) (all []string) {
	m.initialise()
	m.write(".dapr/components/carts.yaml", "apiVersion: dapr.io/v2alpha1\nkind: Subscription\nmetadata: {name: carts}\n"+
		"spec: {pubsubname: pubsub, topic: carts, routes: {rules: [{match: 'event.type == \"other\"', path: /other}]}}\n")
	a := m.runDurable("shop", after)
	a.publish([]topic{"pubsub/carts"}, "hat")
	a.call(http.MethodPost, "/v1.0/workflows/dapr/order/start?instanceID=a", `"event"`)
	a.awaitInstance("a", "RUNNING", "")
	a.call(http.MethodPost, "/v1.0/workflows/dapr/a/raiseEvent/gone", "1")

	for path, awaited := range map[string]string{symptoms: `"dropped"`, instances + "/a/explain": `"unconsumedEvents"`} {
		all = append(all, m.fieldsOf("GET "+path, a.awaitBody(path, awaited))...)
	}
	return append(all, m.fieldsOf("dapr workflow explain a", m.output("dapr", "workflow", "explain", "a", "--output", "json"))...)
}
