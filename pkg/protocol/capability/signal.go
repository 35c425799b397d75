package capability

import (
	"slices"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/protocol/reservedactor"
)

// Origin says which program has a capability, and since which released commit. Since is "" until a release has it.
type Origin struct{ Peer, Since string }

// A Call is a capability whose gRPC calls an older peer refuses.
type Call struct {
	Origin
	refusals []codes.Code
}

// Missing reports whether the error of such a call, which may be nil, says that the peer lacks the capability.
func (c Call) Missing(err error) bool { return slices.Contains(c.refusals, status.Code(err)) }

// Metadata is a capability that a peer announces in the metadata of a gRPC request or response.
type Metadata struct {
	Origin
	// Key is in lower case.
	Key string
}

// Offer returns the metadata that announces the capability.
func (m Metadata) Offer(value string) metadata.MD { return metadata.Pairs(m.Key, value) }

// Offered reports whether md, which may be nil, announces the capability.
func (m Metadata) Offered(md metadata.MD) bool { return len(md[m.Key]) > 0 }

// Value returns the argument of Offer. ok is false unless md has exactly one.
func (m Metadata) Value(md metadata.MD) (value string, ok bool) {
	if values := md[m.Key]; len(values) == 1 {
		return values[0], true
	}
	return "", false
}

// A Route is a capability whose HTTP requests an older peer refuses.
type Route struct {
	Origin
	refusals []int
}

// Missing reports whether the HTTP status of a response says that the peer lacks the capability.
func (r Route) Missing(httpStatus int) bool { return slices.Contains(r.refusals, httpStatus) }

// A Field is a capability that a peer announces in a field of a response.
type Field[Response any] struct {
	Origin
	// Offered reports whether a response announces the capability.
	Offered func(Response) bool
}

// A HostedType is a capability that a sidecar announces by hosting a reserved actor type, which placement's tables show.
type HostedType struct {
	Origin
	kind string
}

// ActorType returns the type whose hosts are the sidecars of an app that have the capability.
func (h HostedType) ActorType(namespace, appID string) string {
	return reservedactor.Type(namespace, appID, h.kind)
}

// A Method is a capability that is a method of the actor type reservedactor.HandoverType. An older sidecar responds with
// an error, which the caller treats like any other failure.
type Method struct {
	Origin
	// Name is the method's name on the wire.
	Name string
}

// A Guard is a capability that a Subscription needs, where the operator cannot ask its receiver. The operator appends a
// rule, which a sidecar with the capability removes. An older one cannot compile it, and ignores the Subscription.
type Guard struct {
	Origin
	// Match is the expression of the rule.
	Match string
}
