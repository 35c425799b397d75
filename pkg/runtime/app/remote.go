package app

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"sync/atomic"
	"time"
)

// An app behind Options.Dial is on another machine.
const (
	// remoteIdle is how long an idle connection to it is kept. Servers close theirs after as little as 2 seconds, and
	// a request that crosses that news on its way is lost.
	remoteIdle = 1500 * time.Millisecond
	// remotePoll is how often its port is tried.
	remotePoll = 100 * time.Millisecond
)

var errNoAnswer = errors.New("the connection ended before the answer")

// writtenKey is the key of an *atomic.Bool in the context of a request. It says that the request was written.
type writtenKey struct{}

// sendOnce makes a transport with refuseRepeat send the request of ctx at most once.
func sendOnce(ctx context.Context) context.Context {
	written := new(atomic.Bool)
	return httptrace.WithClientTrace(context.WithValue(ctx, writtenKey{}, written), &httptrace.ClientTrace{WroteHeaders: func() { written.Store(true) }})
}

// refuseRepeat is an http.Transport.Proxy, the only hook that can keep a transport from repeating a GET.
func refuseRepeat(req *http.Request) (*url.URL, error) {
	if written, ok := req.Context().Value(writtenKey{}).(*atomic.Bool); ok && written.Load() {
		return nil, errNoAnswer
	}
	return nil, nil //nolint:nilnil // no proxy
}
