package grpcapi

import (
	"fmt"
	"math"

	"google.golang.org/grpc/codes"

	"github.com/hyperdapr/dapr/pkg/runtime/diagnostics"
	"github.com/hyperdapr/dapr/pkg/text/quantity"
)

// explainedFactor is how many times larger than the limit a message may be and still get the error of
// messageLimit. grpc-go responds by itself for a message that it refuses, without a word about the flag.
const explainedFactor = 4

// messageLimit is the size of the largest message in bytes. 0 leaves the check to grpc-go.
type messageLimit int

// transport returns the limit for what grpc-go receives.
func (l messageLimit) transport() int { return int(min(explainedFactor*int64(l), math.MaxInt32)) }

// check returns an error if the message is too large. It begins as that of grpc-go, which clients know.
func (l messageLimit) check(action string, message any) error {
	if l == 0 {
		return nil
	}
	n := size(message)
	if encoded, ok := message.(interface{ Len() int }); ok { // of a call that is passed on to an app
		n = encoded.Len()
	}
	if n <= int(l) {
		return nil
	}
	return diagnostics.StatusRefusal(codes.ResourceExhausted, fmt.Sprintf("%s message larger than max (%d vs. %d): the limit is %s; raise it with --max-body-size",
		action, n, l, quantity.Exact(int64(l))))
}

func (l messageLimit) checkReceived(message any) error { return l.check("grpc: received", message) }
func (l messageLimit) checkSent(message any) error     { return l.check("trying to send", message) }
