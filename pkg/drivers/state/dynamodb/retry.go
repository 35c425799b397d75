package dynamodb

import (
	"errors"
	"slices"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/aws/retry"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/hyperdapr/dapr/pkg/blocks/state/driver"
)

// retryer is the client's own, with another decision about an error.
type retryer struct {
	aws.Retryer

	decide func(err error, byDefault bool) bool
}

// IsErrorRetryable implements aws.Retryer.
func (r retryer) IsErrorRetryable(err error) bool {
	return r.decide(err, r.Retryer.IsErrorRetryable(err))
}

func retryIf(decide func(err error, byDefault bool) bool) func(*dynamodb.Options) {
	return func(o *dynamodb.Options) { o.Retryer = retryer{o.Retryer, decide} }
}

// watch records the attempts that the client repeats although they may have taken effect.
func watch(w *driver.UnconfirmedWrite) func(*dynamodb.Options) {
	return retryIf(func(err error, repeats bool) bool {
		if repeats && !retry.IsErrorThrottles(retry.DefaultThrottles).IsErrorThrottle(err).Bool() {
			w.Lost(err)
		}
		return repeats
	})
}

// orBusy also repeats a transaction that was canceled for a reason that passes.
func orBusy(err error, repeats bool) bool {
	busy := canceledFor(err, "ThrottlingError", "ProvisionedThroughputExceeded", "RequestLimitExceeded", "TransactionConflict")
	return repeats || busy && !canceledFor(err, "ConditionalCheckFailed", "ValidationError")
}

// canceledFor reports whether err comes from a transaction, one of whose operations has failed with one of the codes.
func canceledFor(err error, codes ...string) bool {
	canceled, ok := errors.AsType[*types.TransactionCanceledException](err)
	return ok && slices.ContainsFunc(canceled.CancellationReasons, func(r types.CancellationReason) bool {
		return slices.Contains(codes, aws.ToString(r.Code))
	})
}
