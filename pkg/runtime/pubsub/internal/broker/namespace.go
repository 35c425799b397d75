package broker

import (
	"strings"

	"github.com/hyperdapr/dapr/pkg/runtime/component"
)

// DefaultNamespace is the namespace of an app that has none.
const DefaultNamespace = "default"

// KeepFormerNames says how a component gets its FormerNames.
const KeepFormerNames = `replace {namespace} with .{appID} in the component`

// FormerNames are what earlier releases used in place of broker.prefix and broker.consumerID for an app without a namespace.
type FormerNames struct{ Prefix, ConsumerID string }

// addNamespace gives the topics of a component with the template {namespace} the prefix that Dapr gives them.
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
