package schedulerclient

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	schedulerv1 "github.com/dapr/dapr/pkg/proto/scheduler/v1"
	"google.golang.org/grpc"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/metadata"

	"github.com/hyperdapr/dapr/pkg/protocol/capability"
	"github.com/hyperdapr/dapr/pkg/system/backoff"
	"github.com/hyperdapr/dapr/pkg/system/goroutine"
)

const (
	// maxHosts limits how many hosts of a list the client uses.
	maxHosts = 32
	// After absentAfter without a response, attempts are absentBackoff apart, unless a call waits. In a cluster
	// without a scheduler, each pod would otherwise query DNS every second.
	absentAfter, absentBackoff = time.Minute, 10 * time.Second
)

var errNoHosts = errors.New("it has no leader")

// host is a scheduler replica that serves requests.
type host struct {
	address string
	conn    *grpc.ClientConn
	api     schedulerv1.SchedulerClient
	// drop ends its streams and closes the connection.
	drop context.CancelFunc
}

// retryDelays returns the backoff delays between attempts to open a stream.
func retryDelays() backoff.Doubling {
	return backoff.Doubling{First: 40 * time.Millisecond, Longest: 1280 * time.Millisecond, Jitter: true}
}

// followHosts queries the addresses in turn for the hosts, until ctx ends. Meanwhile the known hosts stay in use.
func (c *Client) followHosts(ctx context.Context) {
	var running sync.WaitGroup
	defer running.Wait()
	delays := retryDelays()
	var failing time.Time // when the current outage began
	var responded bool    // whether the last address has responded
	for i := rand.N(len(c.o.Addresses)); ; i++ {
		addresses := c.o.Addresses
		if !responded { // a known host is the last resort, because a leader cannot name its successor
			addresses = slices.Concat(addresses, c.Connected())
		}
		responded = false
		err := c.watchHosts(ctx, addresses[i%len(addresses)], func(hosts []string) {
			delays.Reset()
			failing = time.Time{}
			responded = true
			c.setHosts(ctx, &running, hosts)
		})
		if capability.HostWatch.Missing(err) {
			c.setHosts(ctx, &running, c.o.Addresses)
			<-ctx.Done()
		}
		if ctx.Err() != nil {
			return
		}
		c.mu.Lock()
		c.trouble = err
		c.mu.Unlock()
		if len(c.Connected()) == 0 {
			c.failed(err)
		}
		if failing.IsZero() {
			failing = time.Now()
		} else if time.Since(failing) > absentAfter {
			select {
			case <-time.After(absentBackoff):
			case <-c.callWaits:
			case <-ctx.Done():
			}
		}
		if delays.Wait(ctx) != nil {
			return
		}
	}
}

// watchHosts passes each list of hosts that one scheduler sends to set. It returns why the stream has ended.
func (c *Client) watchHosts(ctx context.Context, address string, set func([]string)) error {
	conn, err := c.o.Dial(address)
	if err != nil {
		return err
	}
	defer conn.Close()
	ctx = metadata.AppendToOutgoingContext(ctx, capability.LeaderOnly.Key, "true")
	stream, err := schedulerv1.NewSchedulerClient(conn).WatchHosts(ctx, &schedulerv1.WatchHostsRequest{})
	if err != nil {
		return err
	}
	for {
		res, err := stream.Recv()
		if err != nil {
			return err
		}
		var hosts []string
		for _, h := range res.GetHosts() {
			hosts = append(hosts, h.GetAddress())
		}
		set(hosts)
	}
}

// setHosts connects to the new hosts, and drops those that are not in the list.
func (c *Client) setHosts(ctx context.Context, running *sync.WaitGroup, addresses []string) {
	addresses = slices.Compact(slices.Sorted(slices.Values(addresses)))
	addresses = addresses[:min(len(addresses), maxHosts)]
	c.mu.Lock()
	defer c.mu.Unlock()
	c.trouble = errNoHosts
	var hosts []*host
	for _, h := range c.hosts {
		if i := slices.Index(addresses, h.address); i >= 0 {
			hosts, addresses = append(hosts, h), slices.Delete(addresses, i, i+1)
		} else {
			h.drop()
		}
	}
	for _, address := range addresses {
		conn, err := c.o.Dial(address)
		if err != nil {
			c.trouble = err
			c.failed(err)
			continue
		}
		ctx, drop := context.WithCancel(ctx)
		h := &host{address: address, conn: conn, api: schedulerv1.NewSchedulerClient(scopedConn{conn, c}), drop: drop}
		hosts = append(hosts, h)
		running.Go(func() { c.keep(ctx, h) })
		for range c.o.Streams {
			running.Go(func() { c.receiveFrom(ctx, h) })
		}
	}
	c.hosts = hosts
}

// keep keeps the connection to a host open until ctx ends, and logs its changes.
func (c *Client) keep(ctx context.Context, h *host) {
	defer h.conn.Close()
	for {
		state := h.conn.GetState()
		switch state {
		case connectivity.Idle:
			c.noteDisconnected()
			h.conn.Connect()
		case connectivity.Ready:
			c.reached.CompareAndSwap(nil, new(time.Now()))
			c.outage.Store(nil)
			c.o.Log.Info("connected to the scheduler (" + h.address + ")")
			c.try()
			goroutine.Wake(c.reconnected)
			goroutine.Wake(c.originStale)
		case connectivity.TransientFailure:
			c.failed(errors.New("there is no connection to " + h.address))
		}
		if !h.conn.WaitForStateChange(ctx, state) {
			return
		}
	}
}

// failed records an attempt to connect that has failed.
func (c *Client) failed(err error) {
	c.noteDisconnected()
	c.noteOutage(err)
	c.try()
}
