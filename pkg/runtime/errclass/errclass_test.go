package errclass_test

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/runtime/admission"
	"github.com/hyperdapr/dapr/pkg/runtime/errclass"
)

func TestClasses(t *testing.T) {
	cause := errors.New("broken")
	for want, all := range map[errclass.Class][]error{
		errclass.Mistake:  {errclass.Mistake.Mark(cause)},
		errclass.Rejected: {errclass.OfStatus(404).Mark(cause), status.Error(codes.InvalidArgument, "")},
		errclass.Canceled: {errclass.NotSent.Mark(context.Canceled)},
		errclass.Overload: {errclass.NotSent.Mark(new(admission.BusyError)), admission.Excused(errclass.Timeout.Mark(cause))},
		errclass.NotSent:  {errclass.NotSent.Mark(context.DeadlineExceeded)},
		errclass.Timeout:  {context.DeadlineExceeded, status.Error(codes.DeadlineExceeded, ""), errclass.Mistake.Mark(errclass.Timeout.Mark(cause))},
		errclass.Fault:    {cause, errclass.OfStatus(408).Mark(cause), errclass.OfStatus(429).Mark(cause), errclass.OfStatus(500).Mark(cause), status.Error(codes.Unauthenticated, "")},
	} {
		for i, err := range all {
			assert.Equal(t, want, errclass.Of(fmt.Errorf("call: %w", err)), "error %d", i)
		}
	}
	assert.Equal(t, errclass.None, errclass.Of(errclass.Fault.Mark(nil)))
}
