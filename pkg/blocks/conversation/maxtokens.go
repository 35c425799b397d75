package conversation

import (
	"fmt"
	"math"

	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"

	"github.com/hyperdapr/dapr/pkg/runtime/proto119"
)

// maxTokens returns the request's own limit for the response, or 0. The field is one that Dapr 1.19 adds.
func maxTokens(in *runtimev1.ConversationRequestAlpha2) (int, error) {
	more := new(proto119.ConversationRequestAlpha2)
	if err := proto119.Read(in, more); err != nil {
		return 0, errInvalid(in.GetName(), "maxTokens is malformed")
	}
	limit := more.GetMaxTokens()
	if limit < 0 || limit > math.MaxInt32 {
		return 0, errInvalid(in.GetName(), fmt.Sprintf("maxTokens is %d: use 1 to %d, or leave it out", limit, math.MaxInt32))
	}
	return int(limit), nil
}
