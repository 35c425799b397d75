package catalog

import (
	"cmp"
	"strings"
)

// aliases maps the second names of types to the names in the catalog. They are former names, and
// those under which the component library documents a type.
var aliases = map[string]string{
	"bindings.azure.servicebus.queues": "bindings.azure.servicebusqueues",
	"bindings.dingtalk.webhook":        "bindings.alicloud.dingtalk.webhook",
	"bindings.mqtt":                    "bindings.mqtt3",
	"crypto.jwks":                      "crypto.dapr.jwks",
	"crypto.kubernetes.secrets":        "crypto.dapr.kubernetes.secrets",
	"crypto.localstorage":              "crypto.dapr.localstorage",
	"pubsub.azure.servicebus":          "pubsub.azure.servicebus.topics",
	"pubsub.azure.servicebusqueues":    "pubsub.azure.servicebus.queues",
	"pubsub.mqtt":                      "pubsub.mqtt3",
	"pubsub.snssqs":                    "pubsub.aws.snssqs",
	"secretstores.aws.secretsmanager":  "secretstores.aws.secretmanager",
	"state.consul":                     "state.hashicorp.consul",
	"state.sqlite3":                    "state.sqlite",
}

// Canonical returns the name that the catalog has for a type, in lower case. The type need not be known.
func Canonical(typ string) string {
	typ = strings.ToLower(typ)
	return cmp.Or(aliases[typ], typ)
}
