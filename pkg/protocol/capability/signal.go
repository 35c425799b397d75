package capability

import (
	"slices"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
)

// A Call is a capability whose gRPC calls a peer without it refuses.
type Call struct {
	refusals []codes.Code
}

// Missing reports whether the error of such a call, which may be nil, says that the peer lacks the capability.
func (c Call) Missing(err error) bool { return slices.Contains(c.refusals, status.Code(err)) }

// Metadata is a capability that a peer announces in the metadata of a gRPC request or response.
type Metadata struct {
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

// A Route is a capability whose HTTP requests a peer without it refuses.
type Route struct {
	refusals []int
}

// Missing reports whether the HTTP status of a response says that the peer lacks the capability.
func (r Route) Missing(httpStatus int) bool { return slices.Contains(r.refusals, httpStatus) }

// A Method is a capability that is a method of the actor type reservedactor.HandoverType. Dapr's sidecar responds with
// an error, which the caller treats like any other failure.
type Method struct {
	// Name is the method's name on the wire.
	Name string
}

// A Guard is a capability that a Subscription needs, where the operator cannot ask its receiver. The operator appends a
// rule, which a sidecar with the capability removes. Dapr's cannot compile it, and ignores the Subscription.
type Guard struct {
	// Match is the expression of the rule.
	Match string
}
