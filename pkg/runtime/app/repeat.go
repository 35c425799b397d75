package app

import (
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptrace"
	"strings"
	"sync/atomic"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// RepeatedHeader marks a request that its receiver may have got before.
const RepeatedHeader = "Dapr-Repeated"

// ErrInterrupted is wrapped by an error with the status Unavailable if the request had been sent. Without
// it, that status means that the request has not arrived.
var ErrInterrupted = errors.New("the app may have processed the request")

// Idempotent reports whether a request with this HTTP method may be retried although it may have arrived
// (RFC 9110, 9.2.2). A gRPC call without a method may not.
func Idempotent(verb string) bool {
	switch verb {
	case http.MethodGet, http.MethodHead, http.MethodOptions, http.MethodTrace, http.MethodPut, http.MethodDelete:
		return true
	}
	return false
}

// AfterSending returns the error of a request that had been sent: it adds ErrInterrupted to the status
// Unavailable. A status with details stays as it is, because with those the other side says what happened.
func AfterSending(err error) error {
	if s := status.Convert(err); s.Code() == codes.Unavailable && len(s.Proto().GetDetails()) == 0 {
		return interrupted(s.Message())
	}
	return err
}

func interrupted(cause string) error {
	return unavailableError{fmt.Errorf("%s; %w", cause, ErrInterrupted)}
}

// DialFailed reports whether the error means that a connection could not be opened.
func DialFailed(err error) bool {
	var op *net.OpError
	return errors.As(err, &op) && op.Op == "dial"
}

// transportRoundTrip sends a request, and repeats it once if a dead connection has failed it unsent.
func transportRoundTrip(t *http.Transport, req *http.Request) (*http.Response, error) {
	resp, err := markingRoundTrip(t, req)
	if again := afterDeadConnection(req, err); again != nil {
		return markingRoundTrip(t, again)
	}
	return resp, err
}

// afterDeadConnection returns the request to send again, or nil. If a server closes an HTTP/2 connection that no request
// has used, net/http keeps it for 5 seconds, and fails the next request without sending it. That error is not exported.
func afterDeadConnection(req *http.Request, err error) *http.Request {
	if err == nil || err.Error() != "http2: client conn could not be established" {
		return nil
	}
	if req.Body == nil || req.Body == http.NoBody {
		return req
	}
	if req.GetBody == nil {
		return nil
	}
	again := *req
	if again.Body, err = req.GetBody(); err != nil {
		return nil
	}
	return &again
}

// markingRoundTrip sends a request. An http.Transport retries some requests by itself, if a reused
// connection ends before the response. Here it does so only for idempotent methods, with RepeatedHeader.
func markingRoundTrip(t *http.Transport, req *http.Request) (*http.Response, error) {
	if !Idempotent(req.Method) {
		for _, name := range []string{"Idempotency-Key", "X-Idempotency-Key"} {
			if values, set := req.Header[name]; set { // the transport knows only this spelling
				req.Header = req.Header.Clone()
				delete(req.Header, name)
				req.Header[strings.ToLower(name)] = values
			}
		}
		return t.RoundTrip(req)
	}
	var written atomic.Bool
	return t.RoundTrip(req.WithContext(httptrace.WithClientTrace(req.Context(), &httptrace.ClientTrace{
		WroteHeaders: func() { written.Store(true) },
		GetConn: func(string) {
			if written.Load() {
				req.Header[RepeatedHeader] = []string{"true"}
			}
		},
	})))
}
