package placementclient

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strconv"
	"sync"
	"time"

	placementv1 "github.com/dapr/dapr/pkg/proto/placement/v1"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"github.com/hyperdapr/dapr/pkg/protocol/capability"
	"github.com/hyperdapr/dapr/pkg/protocol/placementapi"
)

const (
	// connectTimeout is the timeout for connecting to one replica.
	connectTimeout = 3 * time.Second
	// goodbyeTimeout limits the wait for placement to confirm the end of the last stream.
	goodbyeTimeout = time.Second
	// maxOrder is the size of the largest message from placement.
	maxOrder = 64 << 20
	// maxTables limits the versions of tables that a sidecar keeps while no round finishes.
	maxTables = 8
	// beatsPerLease is the number of heartbeats in the time of one lease.
	beatsPerLease = 4
	// apiLevel is the version of the actor API in Dapr's reports.
	apiLevel = 20
)

// stream is one stream to one replica. Run's goroutine opens it and follows its orders. Two
// more goroutines receive and send, so that the lease is renewed while actors drain.
type stream struct {
	*Client

	lease *lease
	rpc   placementv1.Placement_ReportDaprStatusClient
	terms *placementapi.Terms // nil with Dapr's protocol

	orders chan *placementv1.PlacementOrder
	acks   chan *placementv1.Host
	// checks and findings are nil unless both ends know the checks of reachability.
	checks   chan placementapi.Check
	findings chan placementapi.Finding
	// reported has the types of the last report. After open, only send uses it.
	reported []string
	// announced is the version of the last tables of this stream, or nil.
	announced *uint64
	// round fires when a round takes too long.
	round *time.Timer
	// worked is set after the first round.
	worked bool
	// trailer is set when receive has seen the end of the stream.
	trailer metadata.MD
}

// runStream returns why a stream has ended, and whether it got as far as valid tables.
func (c *Client) runStream(ctx context.Context, l *lease) (worked bool, err error) {
	if err := ctx.Err(); err != nil {
		return false, err
	}
	operation := "send"
	defer func() {
		if !errors.Is(l.cause(ctx), errStopped) {
			c.metrics.failed(operation, err)
		}
	}()
	conn, err := c.o.Dial(ctx)
	if err != nil {
		return false, err
	}
	defer conn.Close()
	// The stream outlives ctx: placement must not see its end before the sidecar has stopped serving.
	rpcCtx, hangUp := context.WithCancel(context.WithoutCancel(ctx))
	var goroutines sync.WaitGroup
	defer goroutines.Wait()
	defer hangUp()

	s := &stream{Client: c, lease: l, orders: make(chan *placementv1.PlacementOrder, 4), acks: make(chan *placementv1.Host, 4)}
	opened := context.AfterFunc(ctx, hangUp)
	err = s.open(rpcCtx, conn, hangUp)
	opened()
	if err != nil {
		return false, err
	}
	operation = "recv"
	c.metrics.sent()
	c.changed()

	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	goodbye, ended := make(chan struct{}), make(chan struct{})
	goroutines.Go(func() { s.send(rpcCtx, goodbye) })
	goroutines.Go(func() { s.serveChecks(ctx) })
	goroutines.Go(func() {
		defer close(ended)
		err := s.receive(ctx)
		c.change(func(v *view) { // in one step, so that no order is followed in between
			if v.unlocked && !v.expired() && capability.PlannedShutdown.Offered(s.trailer) {
				v.former = v.tables
				fail(fmt.Errorf("%w: %w", ErrShutDown, err))
			}
		})
		fail(err)
		if !c.view.Load().resumable {
			c.drop(err) // Run's goroutine may be busy in Moved
		}
	})
	s.round = time.AfterFunc(c.o.Timeout, func() { fail(fmt.Errorf("a round of placement took longer than %v", c.o.Timeout)) })
	s.round.Stop() // until a round begins
	defer s.round.Stop()
	for ctx.Err() == nil {
		select {
		case order := <-s.orders:
			if err := s.follow(ctx, order); err != nil {
				fail(err)
				c.drop(err)
			}
		case <-ctx.Done():
		}
	}

	err = l.cause(ctx)
	if errors.Is(err, errStopped) || errors.Is(err, errLeaseEnded) || !c.view.Load().outlastsStream() {
		c.lose(err)
	} else {
		c.change(func(v *view) { v.connected = false })
		c.changed()
	}
	if errors.Is(err, errStopped) {
		close(goodbye)
		select {
		case <-ended:
		case <-time.After(goodbyeTimeout):
		}
	}
	return s.worked, err
}

// open sends the first report and reads placement's terms.
func (s *stream) open(ctx context.Context, conn *grpc.ClientConn, hangUp func()) (err error) {
	v := s.view.Load()
	hello := placementapi.Hello{Returning: s.returning, Hosting: v.lists(s.self())}
	if len(v.tables) > 0 {
		hello.Tables = v.tables[len(v.tables)-1].digest()
	}
	limit := time.AfterFunc(connectTimeout, hangUp)
	defer func() {
		if !limit.Stop() {
			err = fmt.Errorf("placement at %s did not respond in time", conn.Target())
		}
	}()
	ctx = metadata.NewOutgoingContext(ctx, metadata.Join(placementapi.Metadata(hello), s.offerChecks()))
	if s.rpc, err = placementv1.NewPlacementClient(conn).ReportDaprStatus(ctx, grpc.MaxCallRecvMsgSize(maxOrder)); err != nil {
		return err
	}
	limit.Reset(s.o.Timeout) // Dapr's placement responds when the current round is over

	s.reported = v.types
	sent := time.Now()
	if err := s.rpc.Send(s.report()); err != nil && !errors.Is(err, io.EOF) { // after io.EOF, Recv has the reason
		return err
	}
	header, err := s.rpc.Header()
	if header == nil && err == nil {
		_, err = s.rpc.Recv()
	}
	if err != nil {
		return err
	}
	s.terms = placementapi.Read[placementapi.Terms](header)
	switch {
	case s.terms != nil && s.terms.Lease < time.Millisecond:
		return fmt.Errorf("placement offers a lease of only %v", s.terms.Lease)
	case v.unlocked && (s.terms == nil || !s.terms.Resumable):
		err := errors.New("the new leader of placement does not honor earlier leases")
		s.drop(err)
		return err
	}
	s.agreeOnChecks(header)
	s.change(func(v *view) {
		v.connected = true
		if !v.unlocked {
			v.reason = errors.New("it is connected and waits for them")
		}
		if !v.unlocked && s.terms != nil {
			v.resumable = s.terms.Resumable
			s.lease.extend(v, sent.Add(s.terms.Lease))
		}
	})
	return nil
}

func (s *stream) report() *placementv1.Host {
	_, text, _ := net.SplitHostPort(s.o.Address) // nobody needs the port by itself
	port, _ := strconv.ParseInt(text, 10, 64)
	return &placementv1.Host{
		Operation: placementv1.HostOperation_REPORT,
		Name:      s.o.Address, Port: port, Id: s.o.AppID, Namespace: s.o.Namespace, Entities: s.reported,
		ApiLevel: apiLevel, //nolint:staticcheck // older placements read it
	}
}

// send sends reports, acknowledgements and heartbeats. If that fails, receive gets the reason.
func (s *stream) send(ctx context.Context, goodbye <-chan struct{}) {
	heartbeat := func() *placementv1.Host {
		return &placementv1.Host{Operation: placementapi.Heartbeat, Version: new(uint64(time.Since(s.start)))}
	}
	var beats <-chan time.Time
	var next *placementv1.Host
	if s.terms != nil {
		ticker := time.NewTicker(s.terms.Lease / beatsPerLease)
		defer ticker.Stop()
		beats, next = ticker.C, heartbeat() // a resumed lease may be about to end
	}
	for next == nil || s.rpc.Send(next) == nil {
		if next != nil {
			s.metrics.sent()
		}
		select {
		case <-ctx.Done():
			return
		case <-goodbye:
			_ = s.rpc.CloseSend() // without it, placement waits for the end of the lease
			return
		case <-beats:
			next = heartbeat()
		case finding := <-s.findings:
			next = finding.Message()
		case <-s.newTypes:
			next = nil
			if types := s.view.Load().types; !slices.Equal(types, s.reported) {
				s.reported = types
				next = s.report()
			}
		case ack := <-s.acks:
			if next = ack; s.terms == nil {
				next = s.report() // Dapr's protocol repeats the host in every message
				next.Operation, next.Version = ack.GetOperation(), ack.Version
			}
		}
	}
}

// receive returns when the stream ends. After the end of ctx it discards orders.
func (s *stream) receive(ctx context.Context) error {
	for {
		order, err := s.rpc.Recv()
		if err != nil {
			s.trailer = s.rpc.Trailer()
		}
		switch {
		case errors.Is(err, io.EOF):
			return errors.New("placement has closed the stream")
		case err != nil:
			return err
		case order.GetOperation() == placementapi.Renew && s.terms != nil:
			sent := s.start.Add(min(time.Duration(order.GetVersion()), time.Since(s.start)))
			s.change(func(v *view) {
				// After a gap, other hosts may have served our actors.
				if until := sent.Add(s.terms.Lease); ctx.Err() == nil && !v.expired() && until.After(v.expires) {
					s.lease.extend(v, until)
					if v.unlocked {
						v.former = nil
					}
				}
			})
		case order.GetOperation() == placementapi.AsideOrder && s.checks != nil:
			s.o.Checker.SetAside(placementapi.ReadAside(order))
		case order.GetOperation() == placementapi.CheckOrder && s.checks != nil:
			if err := s.takeCheck(order); err != nil {
				return err
			}
		default:
			select {
			case s.orders <- order:
			case <-ctx.Done():
			}
		}
	}
}

// follow carries out an order. After an error the tables are of no use.
func (s *stream) follow(ctx context.Context, order *placementv1.PlacementOrder) error {
	var ack placementv1.HostOperation
	switch order.GetOperation() {
	case placementapi.Lock:
		s.metrics.received(placementapi.Lock)
		// Nothing is held yet: only the update says which actors move.
		s.round.Reset(s.o.Timeout)
		ack = placementv1.HostOperation_LOCK
	case placementapi.Update, placementapi.Change:
		s.metrics.received(placementapi.Update)
		s.round.Reset(s.o.Timeout)
		if err := s.announce(ctx, order); err != nil {
			return err
		}
		ack = placementv1.HostOperation_UPDATE
	case placementapi.Unlock:
		s.metrics.received(placementapi.Unlock)
		s.unlock(ctx, order.GetVersion())
		if s.terms != nil {
			return nil
		}
		ack = placementv1.HostOperation_UNLOCK
	default:
		return nil
	}
	if ctx.Err() == nil { // otherwise Moved may not have finished
		select {
		case s.acks <- &placementv1.Host{Operation: ack, Version: new(order.GetVersion())}:
		case <-ctx.Done():
		}
	}
	return nil
}

// announce holds the calls of the actors that move, and calls Options.Moved to deactivate those
// that leave.
func (s *stream) announce(ctx context.Context, order *placementv1.PlacementOrder) error {
	v := s.view.Load()
	whole := order.GetOperation() == placementapi.Update
	var last tables
	switch n := len(v.tables); {
	case n >= maxTables:
		return fmt.Errorf("placement began %d rounds and finished none", n)
	case n > 0:
		last = v.tables[n-1]
	case !whole:
		return errors.New("placement sent a change before the tables")
	}
	next, err := last.apply(order.GetTables(), whole)
	if err != nil {
		return err
	}
	s.announced = new(order.GetVersion())
	s.change(func(now *view) {
		if ctx.Err() == nil { // otherwise the tables may have been dropped
			now.tables = append(slices.Clip(now.tables), next)
		}
		v = now
	})
	// A host that has left the tables may still be deactivating, and so may one that has lost them in a planned shutdown.
	if mayHaveActors := v.unlocked || v.former != nil && len(v.tables) > 0; mayHaveActors && s.o.Moved != nil {
		s.o.Moved(ctx, func(actorType, id string) bool {
			host, stable := v.owner(actorType, id)
			return !stable || host != s.self()
		})
	}
	return nil
}

// unlock makes the last tables valid, if they have the version.
func (s *stream) unlock(ctx context.Context, version uint64) {
	done := false
	s.change(func(v *view) {
		if done = ctx.Err() == nil && s.announced != nil && *s.announced == version; done {
			v.tables, v.unlocked = []tables{v.tables[len(v.tables)-1]}, true
			v.former = nil
			v.outage = outage{}
		}
	})
	if !done {
		return
	}
	s.round.Stop()
	if s.warned || !s.returning {
		s.o.Log.Info("placement has sent the actor tables")
	}
	s.worked, s.returning, s.warned = true, true, false
	s.changed()
}
