package resiliency

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/protocol/apierror"
	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/runtime/errclass"
	"github.com/hyperdapr/dapr/pkg/system/backoff"
)

// The pauses of a retry policy that does not say others.
const (
	constantPause    = 5 * time.Second
	exponentialPause = 500 * time.Millisecond
	longestPause     = time.Minute
)

// newRetry converts a declared retry policy. The error is about the returned field.
func newRetry(declared resource.Retry) (p Policy, field string, err error) {
	p.MaxRetries = -1
	if declared.MaxRetries != nil {
		p.MaxRetries = *declared.MaxRetries
	}
	duration := func(given *resource.Duration, standard time.Duration) time.Duration {
		if given == nil {
			return standard
		}
		return time.Duration(*given)
	}
	wait := Constant(duration(declared.Duration, constantPause))
	if declared.Policy == "exponential" {
		wait = Exponential(exponentialPause, duration(declared.MaxInterval, longestPause))
	}
	p.Wait = func(retry int) time.Duration { return backoff.NonZero(wait(retry), retry) }
	var m matching
	if m.http, err = newRanges(declared.Matching.HTTPStatusCodes, 100, 599); err != nil {
		return p, "matching.httpStatusCodes", err
	}
	if m.grpc, err = newRanges(declared.Matching.GRPCStatusCodes, 0, 16); err != nil {
		return p, "matching.gRPCStatusCodes", err
	}
	if m.http != nil || m.grpc != nil {
		p.Retryable = m.allows
	}
	return p, "", nil
}

// ranges are ranges of status codes, each with its first and last code.
type ranges [][2]int

// newRanges reads a list such as "429,500-599".
func newRanges(list string, lowest, highest int) (all ranges, err error) {
	for item := range strings.SplitSeq(list, ",") {
		if item = strings.TrimSpace(item); item == "" {
			continue
		}
		first, last, isRange := strings.Cut(item, "-")
		if !isRange {
			last = first
		}
		from, err1 := strconv.Atoi(strings.TrimSpace(first))
		to, err2 := strconv.Atoi(strings.TrimSpace(last))
		if err1 != nil || err2 != nil || from < lowest || to > highest || from > to {
			return nil, fmt.Errorf("%q is not a status code or a range of them: write codes from %d to %d, such as %d,%d-%d", item, lowest, highest, lowest, highest-1, highest)
		}
		all = append(all, [2]int{from, to})
	}
	return all, nil
}

func (c ranges) contain(code int) bool {
	return slices.ContainsFunc(c, func(r [2]int) bool { return r[0] <= code && code <= r[1] })
}

// StatusError is the status of a response that says that the call failed. HTTP statuses are from
// 100, and gRPC codes are below.
type StatusError int

// Error implements error.
func (s StatusError) Error() string { return fmt.Sprintf("the response has the status %d", int(s)) }

// Is reports whether target is the class of failures to which the status belongs.
func (s StatusError) Is(target error) bool { return target == errclass.OfStatus(int(s)) }

// ResponseStatus returns the status.
func (s StatusError) ResponseStatus() int { return int(s) }

// matching says which failures are repeated. An empty list allows all.
type matching struct{ http, grpc ranges }

func (m matching) allows(err error) bool {
	response := errclass.StatusOf(err)
	switch {
	case errors.Is(err, errclass.ErrRetry):
		return true
	case response == 0:
		// The same error can become an HTTP status or a gRPC code.
		code := status.Code(err)
		return m.http.contain(apierror.HTTPStatus(code)) || m.grpc.contain(int(code))
	case response >= 100:
		return m.http == nil || m.http.contain(response)
	}
	return m.grpc == nil || m.grpc.contain(response)
}
