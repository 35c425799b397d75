package conns

import (
	"context"
	"slices"
	"sync"
	"time"

	"golang.org/x/time/rate"

	"github.com/hyperdapr/dapr/pkg/system/backoff"
)

// This file makes calls wait for a pool's open connections while the server refuses further ones. The pools of
// pgx, database/sql and go-redis fail such calls, although one of their connections is free a moment later.

const (
	// growthInterval is the time after a refusal until the pool may try one more connection. The allowance doubles with
	// each further interval, and ends after growthSteps.
	growthInterval = time.Second
	growthSteps    = 16
	// retryPause gives the server time to notice a connection that was just closed.
	retryPause = 20 * time.Millisecond
	// emptyAttempts is how often a call tries to connect while the pool has no connection to wait for.
	emptyAttempts = 5
	// warningInterval is the least time between two warnings about one pool.
	warningInterval = time.Hour
)

// Pool describes the pool behind a Gate, which calls its functions concurrently.
type Pool struct {
	// Refused reports whether an error is the server's refusal of a new connection, so that nothing was executed.
	Refused func(error) bool
	// Open returns the number of connections, with those that are being opened. It is called after each refusal.
	Open func() int
	// Warnf logs the first refusal.
	Warnf func(format string, args ...any)
	// Remedy tells the user which settings to change.
	Remedy string
}

// Gate limits the calls that use a pool, but only after a refusal. It is safe for concurrent use.
type Gate struct {
	pool    Pool
	warning rate.Sometimes

	mu        sync.Mutex
	inFlight  int
	waiting   []chan struct{}
	open      int // the pool's connections at the last refusal; 0 if there is no limit
	refusedAt time.Time
}

// NewGate returns a gate without a limit.
func NewGate(pool Pool) *Gate {
	return &Gate{pool: pool, warning: rate.Sometimes{Interval: warningInterval}}
}

// Limit returns how many connections a pool of a size can use at the moment. 0 means any number, in both.
func (g *Gate) Limit(size int) int {
	g.mu.Lock()
	defer g.mu.Unlock()
	limit := g.limit()
	if limit == 0 || size <= 0 {
		return max(limit, size)
	}
	return min(limit, size)
}

// Do runs a call that uses one connection, and repeats it while the server refuses that connection. It returns the
// refusal if the pool has no connection at all, and the error of ctx if that ends during the wait.
func (g *Gate) Do(ctx context.Context, call func() error) error {
	err := g.Hold(ctx, call)
	if err == nil {
		g.Release()
	}
	return err
}

// Try is Do without the repetition, for a call that only its caller can repeat. mayWait says that the server has
// refused the connection, and that the pool has others to wait for.
func (g *Gate) Try(ctx context.Context, call func() error) (mayWait bool, err error) {
	if err := g.enter(ctx); err != nil {
		return false, err
	}
	open, refused, err := g.attempt(call)
	if err == nil {
		g.Release()
	}
	return refused && open > 0, err
}

// Hold is Do for a call whose result keeps the connection. Unless Hold fails, call Release when the connection is free.
func (g *Gate) Hold(ctx context.Context, call func() error) error {
	for empty := 0; ; {
		if err := g.enter(ctx); err != nil {
			return err
		}
		open, refused, err := g.attempt(call)
		if !refused {
			return err
		}
		if open == 0 {
			empty++
		}
		if empty == emptyAttempts || !backoff.Sleep(ctx, retryPause) {
			return err
		}
	}
}

// attempt frees the call's slot unless the call succeeds. After a refusal, it lowers the limit first, so that the slot
// does not go to a call that would be refused too.
func (g *Gate) attempt(call func() error) (open int, refused bool, err error) {
	succeeded := false
	defer func() {
		if !succeeded {
			g.Release()
		}
	}()
	err = call()
	succeeded = err == nil
	if succeeded || !g.pool.Refused(err) {
		return 0, false, err
	}
	g.warning.Do(func() {
		g.pool.Warnf("the server refuses further connections, so calls wait for the open ones, and the pool grows again when the server has room: %s: %v", g.pool.Remedy, err)
	})
	open = g.pool.Open()
	g.mu.Lock()
	defer g.mu.Unlock()
	g.open = max(open, 1)
	g.refusedAt = time.Now()
	return open, true, err
}

// Release ends a successful Hold.
func (g *Gate) Release() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.inFlight--
	g.admit()
}

func (g *Gate) enter(ctx context.Context) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.admit()
	if g.hasRoom() {
		g.inFlight++
		return nil
	}
	admitted := make(chan struct{})
	g.waiting = append(g.waiting, admitted)
	for {
		g.mu.Unlock()
		select {
		case <-admitted:
		case <-ctx.Done():
		case <-time.After(growthInterval): // the limit grows even if no call ends
		}
		g.mu.Lock()
		g.admit()
		i := slices.Index(g.waiting, admitted)
		if i < 0 {
			return nil
		}
		if err := ctx.Err(); err != nil {
			g.waiting = slices.Delete(g.waiting, i, i+1)
			return err
		}
	}
}

// The caller of each method below holds g.mu.

func (g *Gate) admit() {
	for len(g.waiting) > 0 && g.hasRoom() {
		close(g.waiting[0])
		g.waiting = g.waiting[1:]
		g.inFlight++
	}
}

func (g *Gate) hasRoom() bool {
	limit := g.limit()
	return limit == 0 || g.inFlight < limit
}

func (g *Gate) limit() int {
	if g.open == 0 {
		return 0
	}
	steps := int(time.Since(g.refusedAt) / growthInterval)
	if steps >= growthSteps {
		g.open = 0
		return 0
	}
	return g.open + (1<<steps)/2
}
