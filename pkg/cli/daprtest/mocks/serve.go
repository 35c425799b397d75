package mocks

import (
	"crypto/subtle"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	"github.com/hyperdapr/dapr/pkg/network/freeport"
	"github.com/hyperdapr/dapr/pkg/protocol/testapi"
)

// CallerHeader names the app that calls a mock.
const CallerHeader = "Dapr-Caller-App-Id"

const wrongToken = `only the sidecars of "dapr test" may call a mock`

// Serve returns the port of a mock on 127.0.0.1. It starts its server unless that runs. All kinds but apps and
// endpoints read the calling app from the parameter "from".
func (s *Set) Serve(name string, kind Kind) (port int, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	m := s.mocks[name]
	if m == nil {
		m = &mock{ports: make(map[Kind]int), tools: make(map[string]tool)}
		s.mocks[name] = m
	}
	if m.is(kind) {
		return m.ports[kind], nil
	}
	l, err := freeport.Listen("127.0.0.1", 0, "")
	if err != nil {
		return 0, fmt.Errorf("start the mock %s: %w", name, err)
	}
	m.ports[kind] = freeport.Port(l)
	// The servers fail only when they are stopped.
	if kind == GRPCApp {
		server := s.grpcServer(name)
		s.stops = append(s.stops, server.Stop)
		s.serving.Go(func() { _ = server.Serve(l) })
	} else {
		server := &http.Server{Handler: s.handler(name, kind), ReadHeaderTimeout: time.Minute}
		s.stops = append(s.stops, func() { _ = server.Close() })
		s.serving.Go(func() { _ = server.Serve(l) })
	}
	return m.ports[kind], nil
}

// Close stops the servers. Do not call Serve after it.
func (s *Set) Close() error {
	for _, stop := range s.stops {
		stop()
	}
	s.serving.Wait()
	return nil
}

func (s *Set) accepts(token string) bool {
	return subtle.ConstantTimeCompare([]byte(token), []byte(s.Token)) == 1
}

func (s *Set) handler(name string, kind Kind) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		switch fromSidecar := r.Header.Get(CallerHeader) == ""; {
		case !s.accepts(r.Header.Get(testapi.MockTokenHeader)):
			http.Error(w, wrongToken, http.StatusUnauthorized)
		case kind == Binding:
			_ = json.NewEncoder(w).Encode(s.callBinding(name, r)) // the caller may have left
		case kind == Model:
			s.serveModel(w, r, name)
		case kind == MCPServer:
			s.serveMCP(w, r, name)
		case kind == Recorder:
			s.serveRecorder(w, r, name)
		case fromSidecar && r.Method != http.MethodPost: // it asks for subscriptions, actors or bindings
			http.NotFound(w, r)
		default:
			s.serveCall(w, r, name)
		}
	}
}

func (s *Set) serveCall(w http.ResponseWriter, r *http.Request, name string) {
	data, err := io.ReadAll(io.LimitReader(r.Body, testapi.MaxBody+1))
	if err == nil {
		_, err = io.Copy(io.Discard, r.Body)
	}
	request := newRequest(name, strings.TrimPrefix(r.URL.Path, "/"), r.Header, data)
	request.Verb, request.Query, request.Truncated = r.Method, r.URL.RawQuery, request.Truncated || err != nil
	request.question = testapi.Question{Verb: r.Method, Method: request.Method, Query: request.Query, Header: r.Header, Body: string(data)}
	reply, err := s.reply(r.Context(), request)
	if err != nil {
		w.Header().Set("Content-Type", "application/json")
		w.WriteHeader(http.StatusNotImplemented)
		_ = json.NewEncoder(w).Encode(map[string]string{"errorCode": "ERR_MOCK_NO_ANSWER", "message": err.Error()}) // the caller may have left
		return
	}
	w.Header()["Content-Type"] = nil // the server would guess one for a recorded answer that has none
	for name, value := range reply.Headers {
		w.Header().Set(name, value)
	}
	w.WriteHeader(reply.httpStatus())
	_, _ = w.Write(reply.data) // the caller may have left
}

// httpStatus differs from Status only if a gRPC app shares its name with another mock.
func (a *Answer) httpStatus() int {
	if a.Status < http.StatusOK {
		return http.StatusInternalServerError
	}
	return a.Status
}

// newRequest describes a request for an app or an endpoint.
func newRequest(mock, method string, header map[string][]string, data []byte) *Request {
	r := &Request{Mock: mock, Method: method, Headers: make(map[string]string), Content: contentOf(data)}
	for name, values := range header {
		if !strings.EqualFold(name, testapi.MockTokenHeader) {
			r.Headers[strings.ToLower(name)] = strings.Join(values, ", ")
		}
	}
	r.From = r.Headers[strings.ToLower(CallerHeader)]
	r.delivery = r.From == ""
	return r
}

func (s *Set) callBinding(name string, r *http.Request) testapi.MockResult {
	var call testapi.MockCall
	if err := json.NewDecoder(r.Body).Decode(&call); err != nil { // the sidecar limits its size
		return testapi.MockResult{Error: err.Error()}
	}
	reply, err := s.reply(r.Context(), &Request{
		Mock: name, From: r.URL.Query().Get("from"), Operation: call.Operation, Metadata: call.Metadata, Content: contentOf(call.Data),
	})
	if err != nil {
		return testapi.MockResult{Error: err.Error()}
	}
	result := testapi.MockResult{Data: reply.data, Metadata: reply.Metadata}
	if contentType, ok := reply.Headers["content-type"]; ok {
		result.ContentType = &contentType
	}
	if reply.httpStatus() >= http.StatusBadRequest {
		result.Error = reply.failure()
	}
	return result
}

// failure returns the message of an answer that is an error.
func (a *Answer) failure() string {
	if len(a.data) > 0 {
		return string(a.data)
	}
	return fmt.Sprintf("the mock %s responds with the status %d", a.Mock, a.Status)
}
