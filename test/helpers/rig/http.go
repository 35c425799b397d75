package rig

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// ServeApp serves an HTTP app until the test ends, and returns its port.
func ServeApp(t *testing.T, h http.Handler) int {
	t.Helper()
	server := httptest.NewServer(h)
	t.Cleanup(func() {
		server.CloseClientConnections()
		server.Close()
	})
	return server.Listener.Addr().(*net.TCPAddr).Port
}

// ServeAppOn is ServeApp for an app that opens a given port late, or again. crash closes the port and its connections.
func ServeAppOn(t *testing.T, port int, h http.Handler) (crash func()) {
	t.Helper()
	l, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: port})
	require.NoError(t, err)
	server := &httptest.Server{Listener: l, Config: &http.Server{Handler: h}}
	server.Start()
	crash = func() {
		server.CloseClientConnections()
		server.Close()
	}
	t.Cleanup(crash)
	return crash
}

// Answer is a complete HTTP response.
type Answer struct {
	Status int
	Header http.Header
	Body   string
}

// Is checks the status and the body.
func (a Answer) Is(t *testing.T, status int, body string) {
	t.Helper()
	require.Equal(t, fmt.Sprint(status, " ", body), fmt.Sprint(a.Status, " ", a.Body))
}

// IsError checks an error of the API. Its message must contain the given one.
func (a Answer) IsError(t *testing.T, status int, code, message string) {
	t.Helper()
	var e struct{ ErrorCode, Message string }
	require.NoError(t, json.Unmarshal([]byte(a.Body), &e), "%d %s", a.Status, a.Body)
	assert.Equal(t, fmt.Sprint(status, " ", code), fmt.Sprint(a.Status, " ", e.ErrorCode), e.Message)
	assert.Contains(t, e.Message, message)
}

// Call sends a request to the HTTP API. Headers have the form "Name: value".
func (s *Sidecar) Call(method, path, body string, headers ...string) Answer {
	s.T.Helper()
	a, err := s.Try(method, path, body, headers...)
	require.NoError(s.T, err)
	return a
}

// Try is Call for other goroutines, and for sidecars that may have ended.
func (s *Sidecar) Try(method, path, body string, headers ...string) (Answer, error) {
	return request(s.T.Context(), s.Client, method, s.URL+path, body, headers)
}

// Request is Try for any client and URL.
func Request(client *http.Client, method, url, body string, headers ...string) (Answer, error) {
	return request(context.Background(), client, method, url, body, headers)
}

func request(ctx context.Context, client *http.Client, method, url, body string, headers []string) (Answer, error) {
	req, err := http.NewRequestWithContext(ctx, method, url, strings.NewReader(body))
	if err != nil {
		return Answer{}, err
	}
	for _, h := range headers {
		name, value, _ := strings.Cut(h, ": ")
		req.Header.Set(name, value)
	}
	res, err := client.Do(req)
	if err != nil {
		return Answer{}, err
	}
	defer res.Body.Close()
	data, err := io.ReadAll(res.Body)
	return Answer{res.StatusCode, res.Header, string(data)}, err
}

// WaitFor waits until a request for the path responds with 204.
func (s *Sidecar) WaitFor(path string) {
	s.T.Helper()
	s.Await(path+" is ready", func() bool {
		a, err := s.Try(http.MethodGet, path, "")
		return err == nil && a.Status == http.StatusNoContent
	})
}

// WaitMetric waits until the metrics contain the text.
func (s *Sidecar) WaitMetric(text string) {
	s.T.Helper()
	s.Await("the metrics have "+text, func() bool {
		a, err := Request(s.Client, http.MethodGet, fmt.Sprintf("http://127.0.0.1:%d/", s.MetricsPort), "")
		return err == nil && strings.Contains(a.Body, text)
	})
}
