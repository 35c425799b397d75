package cluster

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/client-go/tools/portforward"
	"k8s.io/client-go/transport/spdy"
	"k8s.io/streaming/pkg/httpstream"

	"github.com/hyperdapr/dapr/pkg/cli/internal/join"
)

const (
	// openTimeout is the time in which a port forward must be open.
	openTimeout = 10 * time.Second
	// A port forward has no flow control, so a stream that nobody reads would stop the others, and cost the session
	// its lease. It is cut off when unreadChunks of at most chunkSize bytes have waited for stallTimeout.
	chunkSize    = 32 << 10
	unreadChunks = 1024
	stallTimeout = 2 * time.Second
)

// forwards keeps one port forward for each pod. The library's forwarder needs a local port, which other users of the
// machine could use, and ends all connections when one fails.
type forwards struct {
	// open may block beyond the end of its context.
	open func(ctx context.Context, pod string) (httpstream.Connection, error)

	lock  sync.Mutex
	byPod map[string]*forward // by Sidecar.ID
}

// forward is a port forward that is open, or being opened.
type forward struct {
	// ended is done when the forward has failed or was closed. Its cause says why.
	ended context.Context //nolint:containedctx // the life of the forward
	end   context.CancelCauseFunc
	// opened is closed when conn is set.
	opened   chan struct{}
	conn     httpstream.Connection
	requests atomic.Int64
}

// portForward opens a connection for streams to the ports of a pod.
func (a access) portForward(ctx context.Context, pod string) (httpstream.Connection, error) {
	transport, upgrader, err := spdy.RoundTripperFor(a.client.Config())
	if err != nil {
		return nil, err
	}
	url := a.core().RESTClient().Post().Resource("pods").Namespace(a.namespace).Name(pod).SubResource("portforward").URL()
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, url.String(), nil)
	if err != nil {
		return nil, err
	}
	answer := &statusRecorder{RoundTripper: transport}
	conn, _, err := spdy.NegotiateStreaming(upgrader, &http.Client{Transport: answer}, req, portforward.PortForwardProtocolV1Name)
	if answer.status == http.StatusForbidden { // the right can be withdrawn during a session
		return nil, join.Permanent(fmt.Errorf("%w; ask the namespace's admin", err))
	}
	return conn, err
}

// statusRecorder keeps the status of a response, because the library's error has only its text.
type statusRecorder struct {
	http.RoundTripper
	status int
}

func (r *statusRecorder) RoundTrip(req *http.Request) (*http.Response, error) {
	res, err := r.RoundTripper.RoundTrip(req)
	if err == nil {
		r.status = res.StatusCode
	}
	return res, err
}

// Dial implements join.Target. If nothing listens on the port, the first Read returns io.EOF.
func (f *forwards) Dial(ctx context.Context, sidecar join.Sidecar, port int) (net.Conn, error) {
	fw := f.get(sidecar)
	local, remote := net.Pipe()
	connected := make(chan struct{})
	go fw.carry(remote, port, connected)
	var err error
	select {
	case <-connected:
		return local, nil
	case <-fw.ended.Done():
		err = context.Cause(fw.ended)
	case <-ctx.Done():
		err = ctx.Err()
	}
	local.Close()
	return nil, fmt.Errorf("forward a port of the pod %s: %w", sidecar.Name, err)
}

func (f *forwards) get(sidecar join.Sidecar) *forward {
	f.lock.Lock()
	defer f.lock.Unlock()
	if fw := f.byPod[sidecar.ID]; fw != nil && fw.ended.Err() == nil {
		return fw
	}
	fw := &forward{opened: make(chan struct{})}
	fw.ended, fw.end = context.WithCancelCause(context.Background())
	if f.byPod == nil {
		f.byPod = make(map[string]*forward)
	}
	f.byPod[sidecar.ID] = fw
	// Nobody waits for this goroutine, because the library's calls block while the network is lost.
	go func() {
		late := time.AfterFunc(openTimeout, func() { fw.end(fmt.Errorf("the cluster has not answered within %s", openTimeout)) })
		conn, err := f.open(fw.ended, sidecar.Name)
		late.Stop()
		if err != nil {
			fw.end(err)
			return
		}
		defer conn.Close()
		fw.conn = conn
		close(fw.opened)
		select {
		case <-conn.CloseChan():
			fw.end(io.ErrUnexpectedEOF)
		case <-fw.ended.Done():
		}
	}()
	return fw
}

// Reset implements join.Target.
func (f *forwards) Reset(sidecar join.Sidecar) {
	f.lock.Lock()
	defer f.lock.Unlock()
	if fw := f.byPod[sidecar.ID]; fw != nil {
		fw.end(net.ErrClosed)
		delete(f.byPod, sidecar.ID)
	}
}

func (f *forwards) closeAll() {
	f.lock.Lock()
	defer f.lock.Unlock()
	for _, fw := range f.byPod {
		fw.end(net.ErrClosed)
	}
	clear(f.byPod)
}

// carry opens a stream to a port, closes connected, and copies between the stream and pipe until one of them ends.
func (fw *forward) carry(pipe net.Conn, port int, connected chan<- struct{}) {
	select {
	case <-fw.opened:
	case <-fw.ended.Done():
		return
	}
	stream, release, err := fw.stream(port)
	if err != nil {
		fw.end(err)
		return
	}
	defer release()
	defer context.AfterFunc(fw.ended, func() { pipe.Close() })()
	close(connected)
	go receive(pipe, stream)
	_, _ = io.Copy(stream, pipe) // after an error, the user of the pipe sees its end
	pipe.Close()
}

// stream opens the two streams of a connection: one for errors, and one for data.
func (fw *forward) stream(port int) (data httpstream.Stream, release func(), err error) {
	headers := http.Header{}
	headers.Set(corev1.PortHeader, strconv.Itoa(port))
	headers.Set(corev1.PortForwardRequestIDHeader, strconv.FormatInt(fw.requests.Add(1), 10))
	headers.Set(corev1.StreamType, corev1.StreamTypeError)
	problems, err := fw.conn.CreateStream(headers.Clone())
	if err != nil {
		return nil, nil, err
	}
	go io.Copy(io.Discard, problems) //nolint:errcheck // the data stream ends too
	headers.Set(corev1.StreamType, corev1.StreamTypeData)
	if data, err = fw.conn.CreateStream(headers); err != nil {
		return nil, nil, err
	}
	return data, func() {
		_, _ = data.Reset(), problems.Reset() // they fail only if the forward has ended
		fw.conn.RemoveStreams(data, problems)
	}, nil
}

// receive copies a stream to a pipe through a buffer, and then closes the pipe.
func receive(pipe net.Conn, stream io.Reader) {
	unread := make(chan []byte, unreadChunks)
	defer close(unread)
	go func() {
		defer pipe.Close()
		for chunk := range unread {
			_, _ = pipe.Write(chunk) // a closed pipe ends the stream
		}
	}()
	buffer := make([]byte, chunkSize)
	for {
		n, err := stream.Read(buffer)
		if chunk := append([]byte(nil), buffer[:n]...); n > 0 {
			select {
			case unread <- chunk:
			case <-time.After(stallTimeout):
				pipe.Close()
			}
		}
		if err != nil {
			return
		}
	}
}
