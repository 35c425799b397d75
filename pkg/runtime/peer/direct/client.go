package direct

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"sync"
	"time"

	spb "google.golang.org/genproto/googleapis/rpc/status"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/hyperdapr/dapr/pkg/network/idleconn"
	"github.com/hyperdapr/dapr/pkg/network/socket"
	"github.com/hyperdapr/dapr/pkg/runtime/app"
	"github.com/hyperdapr/dapr/pkg/runtime/peer/replicas"
	"github.com/hyperdapr/dapr/pkg/runtime/peer/wire"
	"github.com/hyperdapr/dapr/pkg/system/backoff"
)

const (
	// dialTimeout limits the time to open a direct connection. The call that opens it waits.
	dialTimeout = time.Second
	// Calls use gRPC for a backoff delay after a direct connection could not be opened. The delay doubles
	// with each failure, because a proxy between the sidecars may let only HTTP/2 through.
	minBackoff, maxBackoff = 5 * time.Second, 10 * time.Minute
)

// Client keeps the direct connections to one sidecar, or to the sidecars of all replicas of
// an app, which share a host name. The replicas get calls in turn. It is safe for concurrent use.
type Client struct {
	address, secret string
	credentials     credentials.TransportCredentials
	maxMessage      int
	set             *replicas.Set

	mu      sync.Mutex
	enabled bool      // the sidecar accepts direct connections
	actors  bool      // it accepts calls of actors on them
	since   time.Time // when calls may use them
	delays  backoff.Doubling
	// addresses are the replicas' addresses, as set last returned them.
	addresses []string
	replicas  []*replica
	next      int
}

type replica struct {
	address string
	idle    idleconn.Pool[*directConn]
}

// directConn is a connection to a sidecar. One call at a time uses it.
type directConn struct {
	net.Conn
	*idleconn.Checker
	in       *bufio.Reader
	replica  *replica
	ctx      context.Context //nolint:containedctx // that of the call
	uncancel func() bool     // the connection is not closed any more when ctx ends
}

// NewClient returns a client for the sidecar at "host:port", whose replicas are those that the calls over gRPC use. It makes
// no calls before Enable. secret may be empty. maxMessage is the size limit of a response that is not streamed, in bytes.
func NewClient(set *replicas.Set, address, secret string, creds credentials.TransportCredentials, maxMessage int) *Client {
	return &Client{
		address: address, secret: secret, credentials: creds, maxMessage: maxMessage, set: set,
		delays: backoff.Doubling{First: minBackoff, Longest: maxBackoff},
	}
}

// Enable is called when the sidecar has advertised that it accepts direct connections.
func (d *Client) Enable() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.enabled = idleconn.Supported
}

// EnableActors is called when the sidecar has advertised that it accepts calls of actors on direct
// connections.
func (d *Client) EnableActors() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.enabled, d.actors = idleconn.Supported, true
}

// Close closes the idle connections. Running calls continue.
func (d *Client) Close() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.enabled = false
	for _, r := range d.replicas {
		r.idle.Close()
	}
}

// Call sends a request whose body is complete. If sent is false, no sidecar has read the request:
// call over gRPC.
func (d *Client) Call(ctx context.Context, req *app.Request) (resp *app.Response, sent bool, err error) {
	return d.call(ctx, func(out io.Writer) error { return writeRequest(out, req) })
}

// CallActor is Call for a method of an actor. It sends nothing before EnableActors.
func (d *Client) CallActor(ctx context.Context, a wire.Actor, req *app.Request) (resp *app.Response, sent bool, err error) {
	d.mu.Lock()
	enabled := d.actors
	d.mu.Unlock()
	if !enabled {
		return nil, false, nil
	}
	return d.call(ctx, func(out io.Writer) error { return writeActorRequest(out, a, req) })
}

func (d *Client) call(ctx context.Context, write func(io.Writer) error) (resp *app.Response, sent bool, err error) {
	for {
		c := d.conn(ctx)
		if c == nil {
			return nil, false, nil
		}
		k, message, err := c.exchange(ctx, write, d.maxMessage)
		if errors.Is(err, errNotWritten) {
			c.release(false)
			return nil, false, nil
		}
		if err != nil {
			return nil, true, c.fail(err)
		}
		if k == kindGoodbye {
			c.release(false)
			continue
		}
		resp, err := c.parse(k, message)
		if resp == nil || resp.Body == nil {
			c.release(k == kindResponse || k == kindFailure)
		}
		return resp, true, err
	}
}

// conn returns a connection to the next replica, or nil if there is none.
func (d *Client) conn(ctx context.Context) *directConn {
	r := d.replica(ctx)
	if r == nil {
		return nil
	}
	if c, ok := r.idle.Get(); ok {
		return c
	}
	c, err := d.dial(ctx, r)
	if ctx.Err() == nil {
		d.opened(err)
	}
	return c
}

// opened notes that a connection could be opened, or why not.
func (d *Client) opened(err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	now := time.Now()
	switch {
	case err == nil:
		d.delays.Reset()
	case now.After(d.since): // otherwise another call has failed at the same time
		d.since = now.Add(d.delays.Next())
		d.set.Failed()
	}
}

func (d *Client) replica(ctx context.Context) *replica {
	d.mu.Lock()
	usable := d.enabled && !time.Now().Before(d.since)
	d.mu.Unlock()
	if !usable {
		return nil
	}
	addresses := d.set.Addresses(ctx)
	d.mu.Lock()
	defer d.mu.Unlock()
	if !slices.Equal(addresses, d.addresses) {
		d.update(addresses)
	}
	if len(d.replicas) == 0 || !d.enabled {
		return nil
	}
	d.next++
	return d.replicas[d.next%len(d.replicas)]
}

func (d *Client) update(addresses []string) {
	d.addresses = addresses
	d.replicas = slices.DeleteFunc(d.replicas, func(r *replica) bool {
		if slices.Contains(addresses, r.address) {
			return false
		}
		r.idle.Close()
		return true
	})
	for _, a := range addresses {
		if !slices.ContainsFunc(d.replicas, func(r *replica) bool { return r.address == a }) {
			d.replicas = append(d.replicas, &replica{address: a})
		}
	}
}

func (d *Client) dial(ctx context.Context, r *replica) (_ *directConn, err error) {
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	raw, err := d.set.Dial(ctx, r.address, nil)
	if err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			raw.Close()
		}
	}()
	raw = socket.Conn(raw)
	checker, err := idleconn.New(raw)
	if err != nil {
		return nil, err
	}
	stop := context.AfterFunc(ctx, func() { raw.Close() })
	defer stop()
	secure, _, err := d.credentials.ClientHandshake(ctx, d.address, raw)
	if err != nil {
		return nil, err
	}
	c := &directConn{Conn: secure, Checker: checker, in: bufio.NewReader(secure), replica: r}
	if _, err := io.WriteString(c, preface); err != nil {
		return nil, err
	}
	if err := writeBytes(c, kindHello, []byte(d.secret)); err != nil {
		return nil, err
	}
	k, _, err := readFrame(c.in, 0)
	if err == nil && k != kindHello {
		err = fmt.Errorf("frame %d instead of a greeting", k)
	}
	if err != nil {
		return nil, err
	}
	if !stop() { // the connection is being closed, perhaps only after a request has been written
		return nil, ctx.Err()
	}
	return c, nil
}

// errNotWritten means that the server has not got the whole request, and so has not passed it on.
var errNotWritten = errors.New("the request could not be written")

// exchange begins the use of the connection. It sends the request and returns the first frame of the
// response.
func (c *directConn) exchange(ctx context.Context, write func(io.Writer) error, limit int) (kind, []byte, error) {
	c.ctx = ctx
	c.uncancel = context.AfterFunc(ctx, func() { c.Close() })
	// Read the response even if writing fails, because it may be kindGoodbye.
	writeErr := write(c)
	k, message, err := readFrame(c.in, limit)
	if err != nil && writeErr != nil {
		err = errNotWritten
	}
	return k, message, err
}

// parse returns the response, or the error with which the call has failed.
func (c *directConn) parse(k kind, message []byte) (*app.Response, error) {
	switch k {
	case kindResponse, kindBeginning:
		resp, err := wire.ParseResponse(string(message))
		if err != nil {
			return nil, err
		}
		if k == kindBeginning {
			resp.Body = &directBody{conn: c, trailer: wire.TrailerOf(resp)}
		}
		return resp, nil
	case kindFailure:
		s := new(spb.Status)
		if err := proto.Unmarshal(message, s); err != nil {
			return nil, wire.BadResponse(err)
		}
		if s.GetCode() == int32(codes.OK) {
			return nil, wire.BadResponse(errors.New("a failure has no error code"))
		}
		return nil, replicas.From(c.replica.address, status.ErrorProto(s))
	default:
		return nil, wire.BadResponse(fmt.Errorf("frame %d is not known", k))
	}
}

// release ends the use of the connection.
func (c *directConn) release(reusable bool) {
	if c.uncancel() && reusable && c.in.Buffered() == 0 {
		c.replica.idle.Put(c, idleconn.Timeout)
		return
	}
	c.Close()
}

// fail closes the connection. It returns the error of the call as a gRPC status.
func (c *directConn) fail(err error) error {
	c.release(false)
	if c.ctx.Err() != nil {
		return status.FromContextError(c.ctx.Err()).Err()
	}
	if errors.Is(err, io.EOF) {
		err = io.ErrUnexpectedEOF
	}
	code := codes.Unavailable
	if errors.Is(err, errFrameSize) { // the app has responded, so the request must not be retried
		code = codes.ResourceExhausted
	}
	return status.Errorf(code, "connection to the sidecar at %s: %v", c.replica.address, err)
}

var errClosed = errors.New("read on a closed body")

// directBody is the part of a response body that follows the first frame. Read and Close may be
// called at the same time.
type directBody struct {
	conn    *directConn
	left    int // in the current frame
	ended   sync.Once
	trailer http.Header // gets the values that follow the body

	mu  sync.Mutex
	err error
}

// Read implements io.Reader. It returns received bytes at once.
func (b *directBody) Read(p []byte) (n int, err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for b.err == nil && b.left == 0 {
		b.err = b.next()
	}
	if b.err != nil {
		return 0, b.err
	}
	n, err = b.conn.in.Read(p[:min(len(p), b.left)])
	b.left -= n
	if err != nil {
		b.err = b.cut(err)
	}
	return n, b.err
}

// next reads the head of the next frame.
func (b *directBody) next() error {
	k, n, err := readHead(b.conn.in)
	switch {
	case err != nil:
		return b.cut(err)
	case k == kindEnd:
		b.ended.Do(func() { b.conn.release(true) })
		return io.EOF
	case k == kindTrailer && n > wire.HeaderRoom:
		return b.cut(fmt.Errorf("%w: a trailer of %d bytes, the limit is %d", errFrameSize, n, wire.HeaderRoom))
	case k == kindTrailer:
		message := make([]byte, n)
		if _, err = io.ReadFull(b.conn.in, message); err == nil {
			err = wire.ParseTrailer(message, b.trailer)
		}
		if err != nil {
			return b.cut(err)
		}
		return nil
	case k != kindChunk && k != kindFailure:
		return b.cut(fmt.Errorf("frame %d in the middle of a body", k))
	case k == kindFailure:
		message := make([]byte, min(n, firstRead))
		if _, err := io.ReadFull(b.conn.in, message); err != nil {
			return b.cut(err)
		}
		_, err := b.conn.parse(k, message)
		b.ended.Do(func() { b.conn.release(false) })
		return err
	}
	b.left = n
	return nil
}

// cut ends the body with an error.
func (b *directBody) cut(err error) error {
	b.ended.Do(func() { err = b.conn.fail(err) })
	return err
}

// Close implements io.Closer. It closes the connection if there is more to read, because the rest
// may never end.
func (b *directBody) Close() error {
	b.ended.Do(func() { b.conn.release(false) })
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.err == nil {
		b.err = errClosed
	}
	return nil
}
