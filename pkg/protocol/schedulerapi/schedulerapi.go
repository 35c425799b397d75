// Package schedulerapi has what the scheduler and its clients share besides Dapr's protocol: the names and keys
// of jobs, the limits, and our additions to the protocol.
package schedulerapi

import (
	"math"
	"time"

	commonv1 "github.com/dapr/dapr/pkg/proto/common/v1"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/durationpb"
)

const (
	// MaxKeyLength is the limit for a job's key, that is its name with its prefix, in characters. The id of a workflow
	// instance does not count.
	MaxKeyLength = 512
	// MaxJobSize is the limit for an encoded job with its data, in bytes.
	MaxJobSize = 16 << 20
	// MaxRequestSize is the limit for one message to the scheduler, in bytes.
	MaxRequestSize = 32 << 20
	// MaxListSize is the limit for the jobs in one response of ListJobs, in bytes.
	MaxListSize = 1 << 30
	// MaxUnanswered is how many firings one stream has without a response: of its app's jobs, and of each actor type.
	MaxUnanswered = 1000
)

// Dapr's scheduler, and ours after a rollback, retry a job without a failure policy with these numbers, so the stored job
// has them. This release retries a firing until it succeeds, expires, or the next one is due.
const (
	DaprsRetries       = 3
	DaprsRetryInterval = time.Second
)

// DaprsDefaultPolicy returns the failure policy that Dapr stores and reports for a job without one.
func DaprsDefaultPolicy() *commonv1.JobFailurePolicy {
	constant := &commonv1.JobFailurePolicyConstant{Interval: durationpb.New(DaprsRetryInterval), MaxRetries: new(uint32(DaprsRetries))}
	return &commonv1.JobFailurePolicy{Policy: &commonv1.JobFailurePolicy_Constant{Constant: constant}}
}

// StreamWindow and ConnWindow are the fixed sizes of gRPC's flow control, in bytes. Without them, each side of a
// connection measures it with a ping after nearly every call.
const (
	StreamWindow = 1 << 20
	ConnWindow   = 8 << 20
)

// LargeAnswers is the option that a client needs for large jobs and long lists.
func LargeAnswers() grpc.CallOption { return grpc.MaxCallRecvMsgSize(math.MaxInt32) }
