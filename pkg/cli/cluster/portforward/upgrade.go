package portforward

import (
	"bufio"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/gorilla/websocket"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	utilnet "k8s.io/apimachinery/pkg/util/net"
	protocols "k8s.io/apimachinery/pkg/util/portforward"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/portforward"
	"k8s.io/streaming/pkg/httpstream"
	"k8s.io/streaming/pkg/httpstream/spdy"

	"github.com/hyperdapr/dapr/pkg/network/deadpeer"
)

const (
	// openTimeout is the time in which a tunnel must be open, after the login.
	openTimeout = 10 * time.Second
	// maxRefusal is how much of an error response is read, in bytes.
	maxRefusal = 1 << 10
)

var errNoResponse = fmt.Errorf("the cluster has not responded within %s; check the network connection and the pod's node", openTimeout)

// upgrade returns a connection on which the pod's node speaks SPDY. If the cluster does not respond, it calls giveUp,
// which must end ctx. The caller ends ctx after an error too, which closes what is left.
func upgrade(ctx context.Context, giveUp context.CancelCauseFunc, config *rest.Config, namespace, pod string) (net.Conn, error) {
	u := &upgrader{giveUp: giveUp, proxy: config.Proxy}
	if u.proxy == nil {
		u.proxy = utilnet.NewProxierWithNoProxyCIDR(http.ProxyFromEnvironment)
	}
	server, _, err := rest.DefaultServerUrlFor(config)
	if err != nil {
		return nil, err
	}
	if u.tls, err = rest.TLSConfigFor(config); err != nil {
		return nil, err
	}
	loggedIn, err := rest.HTTPWrappersForConfig(config, u)
	if err != nil {
		return nil, err
	}
	target := server.JoinPath("api/v1/namespaces", url.PathEscape(namespace), "pods", url.PathEscape(pod), "portforward")
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, target.String(), nil)
	if err != nil {
		return nil, err
	}
	res, err := loggedIn.RoundTrip(req)
	if err != nil {
		return nil, err
	}
	res.Body.Close()
	return u.wire, u.refusal
}

// upgrader is the transport of one request for a port forward. The library's transports cannot be interrupted, and
// their errors do not tell the API server's refusal from a gateway's.
type upgrader struct {
	tls    *tls.Config
	proxy  func(*http.Request) (*url.URL, error)
	giveUp context.CancelCauseFunc

	// A RoundTrip without an error sets one of these.
	wire    net.Conn
	refusal error
}

// RoundTrip asks for a WebSocket first, as kubectl does, because many gateways pass on no other upgrade. Plain SPDY is
// for clusters before Kubernetes 1.31, and for users who may create pods/portforward but not get it.
func (u *upgrader) RoundTrip(req *http.Request) (*http.Response, error) {
	late := time.AfterFunc(openTimeout, func() { u.giveUp(errNoResponse) })
	defer late.Stop()
	var first, second error
	u.wire, first = u.webSocket(req)
	if first != nil {
		u.wire, second = u.plainSPDY(req)
	}
	res := &http.Response{StatusCode: http.StatusSwitchingProtocols, Body: http.NoBody, Request: req}
	if second == nil {
		return res, nil
	}
	refused, ok := errors.AsType[*refusalError](second)
	if !ok {
		return nil, second
	}
	res.StatusCode = refused.code // after a 401, the library logs in again
	u.refusal = explain(first, refused)
	return res, nil
}

func (u *upgrader) webSocket(req *http.Request) (net.Conn, error) {
	// The end of the context interrupts only the handshake. The API server logs an error unless a message closes the rest.
	unbind := func() bool { return false }
	defer func() { unbind() }()
	dialer := websocket.Dialer{
		Proxy: u.proxy, TLSClientConfig: u.tls, Subprotocols: []string{protocols.WebsocketsSPDYTunnelingPortForwardV1},
		ReadBufferSize: chunkSize, WriteBufferSize: chunkSize,
		NetDialContext: func(ctx context.Context, network, address string) (net.Conn, error) {
			conn, err := deadpeer.Dial(ctx, network, address)
			if err == nil {
				unbind = context.AfterFunc(req.Context(), func() { conn.Close() })
			}
			return conn, err
		},
	}
	target := *req.URL
	target.Scheme = strings.Replace(target.Scheme, "http", "ws", 1)
	conn, res, err := dialer.DialContext(req.Context(), target.String(), req.Header)
	if res == nil {
		return nil, err
	}
	defer res.Body.Close()
	if err != nil {
		return nil, readRefusal(res)
	}
	if conn.Subprotocol() != protocols.WebsocketsSPDYTunnelingPortForwardV1 {
		conn.Close()
		return nil, errors.New("the server does not have the protocol of port forwards")
	}
	return portforward.NewTunnelingConnection("client", conn), nil
}

func (u *upgrader) plainSPDY(req *http.Request) (net.Conn, error) {
	dialer, err := spdy.NewRoundTripperWithProxy(u.tls, u.proxy)
	if err != nil {
		return nil, err
	}
	dialer.Dialer = deadpeer.Dialer(0)
	req = req.Clone(req.Context())
	req.Header.Set(httpstream.HeaderConnection, httpstream.HeaderUpgrade)
	req.Header.Set(httpstream.HeaderUpgrade, spdy.HeaderSpdy31)
	req.Header.Set(httpstream.HeaderProtocolVersion, protocols.PortForwardV1Name)
	conn, err := dialer.Dial(req)
	if err != nil {
		return nil, err
	}
	context.AfterFunc(req.Context(), func() { conn.Close() })
	// The buffer takes nothing of the tunnel, because the client speaks first.
	res, err := http.ReadResponse(bufio.NewReader(conn), req) //nolint:bodyclose // conn is closed with the context
	if err != nil {
		return nil, err
	}
	if res.StatusCode != http.StatusSwitchingProtocols {
		return nil, readRefusal(res)
	}
	return conn, nil
}

// refusalError is a response that is no upgrade.
type refusalError struct {
	code int
	text string
	// status is nil unless the response comes from the API server itself.
	status *apierrors.StatusError
}

func (e *refusalError) Error() string { return e.text }

func readRefusal(res *http.Response) *refusalError {
	body, _ := io.ReadAll(io.LimitReader(res.Body, maxRefusal)) // the status code says enough
	e := &refusalError{code: res.StatusCode, text: res.Status}
	var status metav1.Status
	if err := json.Unmarshal(body, &status); err == nil && status.Kind == "Status" {
		e.status = &apierrors.StatusError{ErrStatus: status}
		body = []byte(status.Message)
	}
	if text := strings.TrimSpace(string(body)); text != "" {
		e.text += fmt.Sprintf(" %.300q", text)
	}
	return e
}

// explain returns the error after both upgrades have failed. Only the API server can say that a right is missing.
func explain(webSocket error, plain *refusalError) error {
	if plain.status != nil {
		return plain.status
	}
	first, refused := errors.AsType[*refusalError](webSocket)
	gatewayRefusesSPDY := refused && first.status != nil && plain.code == http.StatusForbidden
	if gatewayRefusesSPDY {
		return first.status
	}
	return fmt.Errorf("neither a WebSocket (%w) nor SPDY (%w) reaches it; check that it runs, and that proxies before the API server pass on WebSockets", webSocket, plain)
}
