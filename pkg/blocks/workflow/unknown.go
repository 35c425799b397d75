package workflow

import (
	"github.com/dapr/durabletask-go/api/protos"
	"google.golang.org/protobuf/proto"

	"github.com/hyperdapr/dapr/pkg/runtime/proto119"
)

// ignoredPart is a result of proto119.FindUnknown that does not stop its request.
type ignoredPart string

// String implements fmt.Stringer.
func (p ignoredPart) String() string {
	return string(p) + " is unknown, and is ignored: the SDK may be newer than the sidecar"
}

// checkKnown refuses a client's request that has a field or an enum value of a newer protocol. Such a field may be a
// condition of a list, or may name another app, so that the request would otherwise reach the wrong instances.
//
// A worker sends each response only once, so no response is refused.
func (b *Block) checkKnown(req proto.Message) error {
	if _, isTurn := req.(*protos.WorkflowResponse); isTurn {
		return nil // The engine stalls the instance, and repeats the turn later.
	}
	unknown := proto119.FindUnknown(req)
	if unknown == "" {
		return nil
	}
	advice := ""
	switch req.(type) {
	case *protos.ActivityResponse:
		// The activity has had its effects, so it must neither fail nor run again.
		b.ignored.Warn("CompleteActivityTask", ignoredPart(unknown))
		return nil
	case *protos.CreateInstanceRequest:
		advice = ". For an ordering key, use the option " + orderingKeyOption + " of StartWorkflowBeta1"
	}
	return errInvalid(codeBadRequest, "this sidecar does not know %s, and ignoring it could change the request: "+
		"leave out the SDK's option that sets it, or upgrade the sidecar%s", unknown, advice)
}
