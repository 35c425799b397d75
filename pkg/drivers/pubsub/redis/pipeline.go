package redis

import (
	"context"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/hyperdapr/dapr/pkg/drivers/client/redisclient"
)

// pipelines sends the commands of many goroutines over one connection to each server, in order. Those that come during
// a round trip share the next one.
type pipelines struct {
	// size is the most commands in a round trip, and limit its longest time.
	size    int
	limit   time.Duration
	running sync.WaitGroup

	mu sync.Mutex
	// queued has the commands for the next round trips. A server has an entry while a goroutine sends to it.
	queued map[*redis.Client][]request
	closed bool
}

// request is a command in the queue.
type request struct {
	add       func(redis.Pipeliner)
	responded chan struct{}
}

func newPipelines(size int, limit time.Duration) *pipelines {
	return &pipelines{size: size, limit: limit, queued: make(map[*redis.Client][]request)}
}

// send returns the result of the command that add makes, which must not block at the server. If ctx ends first, the
// command is still sent, before any later one.
func send[T any, C interface{ Result() (T, error) }](ctx context.Context, p *pipelines, server *redis.Client, add func(redis.Pipeliner) C) (result T, err error) {
	var command C
	r := request{add: func(pipeline redis.Pipeliner) { command = add(pipeline) }, responded: make(chan struct{})}
	if err := p.enqueue(server, r); err != nil {
		return result, err
	}
	select {
	case <-r.responded:
		return command.Result()
	case <-ctx.Done():
		return result, ctx.Err()
	}
}

func (p *pipelines) enqueue(server *redis.Client, r request) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed {
		return redis.ErrClosed
	}
	queued, sending := p.queued[server]
	p.queued[server] = append(queued, r)
	if !sending {
		p.running.Go(func() {
			for next := p.take(server); len(next) > 0; next = p.take(server) {
				p.exchange(server, next)
				clear(next) // The queue's array would keep the responses in memory.
			}
		})
	}
	return nil
}

// take removes and returns the commands of the next round trip.
func (p *pipelines) take(server *redis.Client) []request {
	p.mu.Lock()
	defer p.mu.Unlock()
	queued := p.queued[server]
	if len(queued) == 0 {
		delete(p.queued, server)
		return nil
	}
	n := min(len(queued), p.size)
	p.queued[server] = queued[n:]
	return queued[:n]
}

func (p *pipelines) exchange(server *redis.Client, requests []request) {
	ctx, cancel := context.WithTimeout(context.Background(), p.limit)
	defer cancel()
	pipeline := server.Pipeline()
	for _, r := range requests {
		r.add(pipeline)
	}
	redisclient.Exec(ctx, pipeline)
	for _, r := range requests {
		close(r.responded)
	}
}

// close refuses further commands, and waits for the others.
func (p *pipelines) close() {
	p.mu.Lock()
	p.closed = true
	p.mu.Unlock()
	p.running.Wait()
}
