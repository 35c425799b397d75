package errclass_test

import (
	"errors"
	"fmt"
	"testing"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/runtime/errclass"
)

// awsError has the methods of the errors of AWS's SDK.
type awsError struct {
	status int
	code   string
}

func (e awsError) Error() string       { return e.code }
func (e awsError) ErrorCode() string   { return e.code }
func (e awsError) HTTPStatusCode() int { return e.status }

func TestStatusOf(t *testing.T) {
	failed := errors.New("failed")
	for _, c := range []struct {
		err  error
		want int
	}{
		{failed, 0},
		{errclass.MarkStatus(failed, 503), 503},
		{errclass.Timeout.Mark(errclass.MarkStatus(failed, 408)), 408},
		{status.Error(codes.Unavailable, "away"), 0},
		{&azcore.ResponseError{StatusCode: 429}, 429},
		{awsError{503, "SlowDown"}, 503},
		{awsError{400, "ValidationException"}, 400},
		{awsError{400, "ProvisionedThroughputExceededException"}, 429},
		{awsError{200, "cut off"}, 0},
	} {
		require.Equal(t, c.want, errclass.StatusOf(fmt.Errorf("call: %w", c.err)), c.err)
	}
	require.Equal(t, errclass.Rejected, errclass.Of(errclass.MarkStatus(failed, 400)))
}
