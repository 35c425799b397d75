package testapi

import (
	"context"
	"sync"
	"time"
)

// callTimeout limits the response of a process.
const callTimeout = 30 * time.Second

// Each calls f for all processes at once, and waits for them. The context of f ends when a response is too late.
func Each(ctx context.Context, all []Process, f func(ctx context.Context, i int, p Process)) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	var calls sync.WaitGroup
	for i, p := range all {
		calls.Go(func() { f(ctx, i, p) })
	}
	calls.Wait()
}
