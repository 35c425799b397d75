package broker

import (
	"strings"

	"github.com/hyperdapr/dapr/pkg/runtime/component"
)

// DefaultNamespace is the namespace of an app that has none.
const DefaultNamespace = "default"

// KeepFormerNames is the advice for a user who wants the topic and consumer names of earlier releases.
const KeepFormerNames = `replace {namespace} with .{appID} in the component`

// FormerNames are the topic prefix and the consumer ID that earlier releases used if a component contained {namespace}
// and the app had no namespace. Both names now include "default", so old events may be left under the former names.
type FormerNames struct{ Prefix, ConsumerID string }

// addNamespace puts the namespace before the topics of a component that uses the template {namespace}, as Dapr does.
// Without a namespace, "orders" becomes "defaultorders".
func (br *Broker) addNamespace(spec component.Spec, o Options) {
	if o.Namespace != "" {
		br.Prefix += o.Namespace
		return
	}
	br.Former = &FormerNames{br.Prefix, strings.ReplaceAll(br.ConsumerID, DefaultNamespace+"."+o.AppID, "."+o.AppID)}
	br.Prefix += DefaultNamespace
	o.Log.Warn(`the broker's topics begin with "`+DefaultNamespace+`", as in Dapr, because the component uses {namespace} and NAMESPACE is not set. `+
		`Earlier releases used no prefix: to get their events and dead letters, `+KeepFormerNames, "component", spec.LogName())
}
