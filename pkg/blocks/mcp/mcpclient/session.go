package mcpclient

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/modelcontextprotocol/go-sdk/jsonrpc"
	"github.com/modelcontextprotocol/go-sdk/mcp"

	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/system/version"
	"github.com/hyperdapr/dapr/pkg/text/secrettext"
)

const (
	// handshakeVersion is the last version of MCP that begins with "initialize". Later ones begin with a request
	// that some older servers do not survive, so the sidecar tries them only if a server refuses this one.
	handshakeVersion = "2025-11-25"
	// maxPages limits the pages of a list of tools.
	maxPages = 500
)

// session is one connection to the server, with the credentials that were current when it began. It stands between the
// SDK and its transport, because the SDK does not say whether a failed request was sent, and decodes results with a
// loss: of the digits of large numbers, and of types of content that it does not know.
type session struct {
	transport mcp.Transport
	mcp.Connection
	sdk *mcp.ClientSession
	// web is nil for a program.
	web        *webClient
	secrets    *secrettext.Hider
	maxMessage int
	// end ends what the transport has started.
	end     context.CancelFunc
	pending sync.Map // *exchange by jsonrpc.ID
}

// exchange records the last request that the SDK has made with a context.
type exchange struct {
	id       jsonrpc.ID
	writeErr error
	response atomic.Pointer[jsonrpc.Response]
}

type exchangeKey struct{}

// rpcError is an error of JSON-RPC.
type rpcError struct {
	code    int64
	message string
}

func (e *rpcError) Error() string {
	return fmt.Sprintf("the server responds with the error %d: %.2000s", e.code, e.message)
}

func connect(ctx context.Context, e resource.MCPEndpoint, o Options) (*session, error) {
	var pinned string
	if h, _ := e.HTTP(); h != nil {
		pinned = h.ProtocolVersion
	}
	s, err := connectAs(ctx, e, o, cmp.Or(pinned, handshakeVersion))
	if refused, _ := errors.AsType[*statusError](err); pinned == "" && (kindOf(err) == responded || refused != nil && refused.code == http.StatusBadRequest) {
		if s, newest := connectAs(ctx, e, o, ""); newest == nil {
			return s, nil
		}
	}
	return s, err
}

// connectAs asks for a version of the protocol, or for the newest one with "".
func connectAs(ctx context.Context, e resource.MCPEndpoint, o Options, protocol string) (*session, error) {
	s := &session{maxMessage: o.MaxMessage}
	client := mcp.NewClient(&mcp.Implementation{Name: "dapr", Version: version.Version()}, &mcp.ClientOptions{
		Capabilities: new(mcp.ClientCapabilities), MultiRoundTrip: &mcp.MultiRoundTripOptions{Disabled: true},
	})
	var err error
	if e.Stdio != nil {
		err = s.useProgram(ctx, e.Stdio, o)
	} else if err = s.useHTTP(ctx, e, o); err == nil {
		client.AddSendingMiddleware(s.web.noteVersion)
	}
	if err != nil {
		if secret, ok := errors.AsType[*resource.SecretError](err); ok && secret.Key == "" {
			err = &fault{busy, err}
		}
		return nil, err
	}
	_, err = s.request(ctx, func(ctx context.Context) (err error) {
		s.sdk, err = client.Connect(ctx, s, &mcp.ClientSessionOptions{ProtocolVersion: protocol})
		return err
	})
	if err != nil {
		s.close()
		return nil, fmt.Errorf("connect: %w", err)
	}
	return s, nil
}

// resolve returns the values of pairs, and adds those that are not in the resource itself to secret.
func resolve(ctx context.Context, env resource.Env, what string, pairs []resource.NameValuePair, secret map[string]string) (map[string]string, error) {
	values, err := env.Values(ctx, what, pairs)
	for _, p := range pairs {
		if p.SecretKeyRef != nil || p.EnvRef != "" || strings.EqualFold(p.Name, "Authorization") {
			secret[p.Name] = values[p.Name]
		}
	}
	return values, err
}

// withStore returns the environment for a resource that names this secret store, or none.
func withStore(env resource.Env, store string) resource.Env {
	env.DefaultSecretStore = cmp.Or(store, DefaultSecretStore)
	return env
}

// DefaultSecretStore is the store of an MCPServer that names none, also outside Kubernetes.
const DefaultSecretStore = "kubernetes"

// Connect implements mcp.Transport. The stream of SSE lives as long as the context of its request, so that is not ctx.
func (s *session) Connect(ctx context.Context) (_ mcp.Connection, err error) {
	life, end := context.WithCancel(context.Background())
	s.end = end
	defer context.AfterFunc(ctx, end)()
	s.Connection, err = s.transport.Connect(life)
	return s, err
}

// Write implements mcp.Connection.
func (s *session) Write(ctx context.Context, message jsonrpc.Message) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	if s.web == nil { // nothing else ends a write to a program that does not read
		defer context.AfterFunc(ctx, func() { _ = s.Close() })()
	}
	x, _ := ctx.Value(exchangeKey{}).(*exchange)
	req, _ := message.(*jsonrpc.Request)
	if x == nil || req == nil || !req.IsCall() {
		return s.Connection.Write(ctx, message)
	}
	s.pending.Delete(x.id)
	x.id = req.ID
	x.response.Store(nil)
	s.pending.Store(req.ID, x)
	x.writeErr = s.Connection.Write(ctx, message)
	return x.writeErr
}

// Read implements mcp.Connection.
func (s *session) Read(ctx context.Context) (jsonrpc.Message, error) {
	message, err := s.Connection.Read(ctx)
	if res, ok := message.(*jsonrpc.Response); ok {
		if x, waits := s.pending.LoadAndDelete(res.ID); waits {
			x.(*exchange).response.Store(res)
		}
	}
	return message, err
}

// request calls the SDK. It returns the server's last result, if there is one, even with an error.
func (s *session) request(ctx context.Context, call func(context.Context) error) (result json.RawMessage, err error) {
	x := new(exchange)
	err = call(context.WithValue(ctx, exchangeKey{}, x))
	s.pending.Delete(x.id)
	res := cmp.Or(x.response.Load(), new(jsonrpc.Response))
	known, _ := errors.AsType[*fault](err)
	refusal, _ := errors.AsType[*jsonrpc.Error](res.Error)
	switch {
	case err == nil:
	case refusal != nil:
		err = &fault{responded, &rpcError{refusal.Code, refusal.Message}}
	case ctx.Err() != nil:
		err = context.Cause(ctx)
	case known != nil:
		err = known // without the URL, which can have a key in it
	case res.Result != nil, s.Connection == nil:
	case s.web == nil && s.sdk == nil:
		err = fmt.Errorf("the program has ended, or does not speak MCP on its standard output; the sidecar's log has its messages (%w)", err)
	case !x.id.IsValid() && s.sdk != nil, s.web == nil && x.writeErr != nil:
		err = &fault{stale, err}
	case x.writeErr == nil:
		err = &fault{interrupted, fmt.Errorf("the connection has ended without a response, or %w (%w)", s.tooLarge(), err)}
	}
	return res.Result, s.secrets.Err(err)
}

func (s *session) tooLarge() error {
	return fmt.Errorf("the response has more than %d bytes, which --max-body-size limits", s.maxMessage)
}

func (s *session) list(ctx context.Context) (*toolList, error) {
	tools, size, cursor := []*mcp.Tool{}, 0, ""
	for range maxPages {
		var page *mcp.ListToolsResult
		encoded, err := s.request(ctx, func(ctx context.Context) (err error) {
			page, err = s.sdk.ListTools(ctx, &mcp.ListToolsParams{Cursor: cursor})
			return err
		})
		if size += len(encoded); size > s.maxMessage {
			err = s.tooLarge()
		}
		if err != nil {
			return nil, fmt.Errorf("list the tools: %w", err)
		}
		if tools, cursor = append(tools, page.Tools...), page.NextCursor; cursor == "" {
			return newToolList(tools)
		}
	}
	return nil, fmt.Errorf("list the tools: the list has more than %d pages", maxPages)
}

// call calls a tool. If the server wants the call again, the error is busy and params has the state to send then.
func (s *session) call(ctx context.Context, params *mcp.CallToolParams) (json.RawMessage, error) {
	result, err := s.request(ctx, func(ctx context.Context) error {
		_, err := s.sdk.CallTool(ctx, params)
		return err
	})
	var head *struct {
		ResultType    string                     `json:"resultType"`
		InputRequests map[string]json.RawMessage `json:"inputRequests"`
		RequestState  string                     `json:"requestState"`
	}
	result = bytes.ToValidUTF8(result, []byte("\uFFFD"))
	switch {
	case len(result) == 0 && err != nil:
		return nil, err
	case len(result) > s.maxMessage:
		return nil, s.tooLarge()
	case json.Unmarshal(result, &head) != nil || head == nil:
		return nil, errors.New("the server's response is not the result of a tool")
	case head.ResultType != "input_required":
		return result, nil
	}
	asksNothing := len(head.InputRequests) == 0 && (head.InputRequests != nil || head.RequestState != "")
	if !asksNothing {
		return nil, errors.New("the tool asks for more input, which the sidecar cannot give")
	}
	params.RequestState = head.RequestState
	return nil, &fault{busy, errors.New("the tool has not finished")}
}

// alive reports whether the server responds to a ping, even with an error.
func (s *session) alive() bool {
	ctx, cancel := context.WithTimeout(context.Background(), refreshTimeout)
	defer cancel()
	_, err := s.request(ctx, func(ctx context.Context) error { return s.sdk.Ping(ctx, nil) })
	return err == nil || kindOf(err) == responded
}

// close waits for the running requests.
func (s *session) close() {
	if s.sdk != nil {
		_ = s.sdk.Close() // the server may be gone
	}
	s.end()
	if s.web != nil {
		s.web.base.CloseIdleConnections()
	}
}
