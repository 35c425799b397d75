// Package dryrun lets a driver read and check its settings without opening anything. "dapr lint" opens components in
// this way, so it runs the same checks as a sidecar.
//
// A driver checks all that it can, and then calls Stop before it connects, authenticates or changes a file. A driver
// that does none of this while it opens needs no call.
package dryrun

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/hyperdapr/dapr/pkg/resource/catalog"
)

// ErrStopped ends a dry run that has found no mistake.
var ErrStopped = errors.New("the dry run ends here")

type key struct{}

// Context returns the context with which a driver opens in a dry run. It has ended already, which keeps most clients
// from connecting even without Stop.
func Context(parent context.Context) context.Context {
	ctx, cancel := context.WithCancel(context.WithValue(parent, key{}, true))
	cancel()
	return ctx
}

// Active reports whether ctx belongs to a dry run.
func Active(ctx context.Context) bool { return ctx.Value(key{}) != nil }

// Stop returns ErrStopped in a dry run, and nil otherwise. The driver returns this error, and is then closed.
func Stop(ctx context.Context) error {
	if Active(ctx) {
		return ErrStopped
	}
	return nil
}

// unsupported has the types whose settings components-contrib reads in the same call that connects, authenticates or
// creates files. docs/reference/components.md lists them.
var unsupported = strings.Fields(`
	binarystore.azure.blobstorage
	bindings.alicloud.tablestore bindings.aws.dynamodb bindings.aws.s3 bindings.aws.ses bindings.aws.sns bindings.aws.sqs
	bindings.azure.* bindings.gcp.* bindings.localstorage bindings.sftp bindings.zeebe.*
	configuration.azure.appconfig
	conversation.aws.bedrock
	crypto.azure.keyvault crypto.dapr.jwks
	middleware.http.bearer middleware.http.sentinel middleware.http.wasm
	nameresolution.mdns
	pubsub.amqp pubsub.aws.snssqs pubsub.azure.* pubsub.gcp.pubsub pubsub.pulsar pubsub.solace.amqp
	secretstores.aws.* secretstores.azure.keyvault secretstores.gcp.secretmanager secretstores.hashicorp.vault
	state.aws.dynamodb state.azure.blobstorage state.azure.tablestorage state.cloudflare.workerskv state.gcp.firestore
	state.memcached state.sqlserver`)

// Unsupported returns the types whose drivers have no dry run. A * stands for any text.
func Unsupported() []string { return slices.Clone(unsupported) }

// Supports reports whether the driver of a compiled-in type has a dry run.
func Supports(typ string) bool {
	c := catalog.Component{Type: catalog.Canonical(typ)}
	return !slices.ContainsFunc(unsupported, c.Matches)
}
