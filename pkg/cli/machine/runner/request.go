package runner

import (
	"context"
	"errors"
	"os"
	"syscall"
)

// stopRequest is the cause of a context that is canceled by a signal or "dapr stop".
type stopRequest struct{ signal os.Signal }

func (s *stopRequest) Error() string { return "asked to stop" }

// requestOf returns the stop request that canceled stopCtx, or nil.
func requestOf(stopCtx context.Context) *stopRequest {
	var request *stopRequest
	_ = errors.As(context.Cause(stopCtx), &request)
	return request
}

// code returns the exit code of a run that was interrupted before the app started.
func (s *stopRequest) code() int {
	number := syscall.SIGINT
	if n, ok := s.signal.(syscall.Signal); ok {
		number = n
	}
	return 128 + int(number)
}

// watch waits for stop requests. The first one cancels stopCtx, with a *stopRequest as its cause.
// The second one cancels forced.
func watch(ctx context.Context, signals <-chan os.Signal, events, keys <-chan struct{}) (stopCtx, forced context.Context) {
	stopCtx, stop := context.WithCancelCause(ctx)
	// Canceling ctx must not cut the grace period short.
	forced, force := context.WithCancel(context.WithoutCancel(ctx))
	go func() {
		defer force()
		for range 2 {
			request := &stopRequest{signal: os.Interrupt}
			select {
			case request.signal = <-signals:
			case <-events:
			case <-keys:
			case <-ctx.Done():
				return
			}
			stop(request)
		}
	}()
	return stopCtx, forced
}
