package testworld

import (
	"context"
	"crypto/rand"
	"crypto/subtle"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"time"

	"github.com/hyperdapr/dapr/pkg/cli/testclock"
	"github.com/hyperdapr/dapr/pkg/cli/testops"
	"github.com/hyperdapr/dapr/pkg/cli/workflows"
	"github.com/hyperdapr/dapr/pkg/printable"
	"github.com/hyperdapr/dapr/pkg/system/freeport"
)

// maxRequest limits the body of a request of a test, in bytes.
const maxRequest = 64 << 10

// answerTimeout is how long an environment that has ended waits until its last answers are sent.
const answerTimeout = 10 * time.Second

// errInput is in the error for a request that cannot be understood.
var errInput = errors.New("wrong request")

// control serves the routes for tests.
type control struct {
	clock      *testclock.Clock
	overlap    *overlapDetector
	url, token string
	server     *http.Server
	served     chan struct{}
	// returned tells that a test waits for the answer to DELETE /environment.
	returned atomic.Bool
}

func (r *testRun) startControl(clock *testclock.Clock, found *resources) (*control, error) {
	l, err := freeport.Listen("127.0.0.1", 0, "")
	if err != nil {
		return nil, err
	}
	c := &control{clock: clock, overlap: newOverlapDetector(), url: "http://" + l.Addr().String(), token: rand.Text(), served: make(chan struct{})}
	mux := http.NewServeMux()
	handle(mux, "GET /clock", func(*http.Request, struct{}) (any, error) { return c.now(), nil })
	handle(mux, "POST /advance", c.advance)
	handle(mux, "POST /quiet", c.quiet)
	handle(mux, "POST /environments", r.others.add)
	handle(mux, "DELETE /environment", func(_ *http.Request, in returnRequest) (any, error) {
		c.returned.Store(r.lease != nil)
		return r.takeBack(in)
	})
	handleOperations(mux, testops.New(r.api, clock), found)
	handleMocks(mux, r.api, found.mocks)
	c.server = &http.Server{Handler: c.authorized(mux), ReadHeaderTimeout: time.Minute, ConnContext: withClient}
	go func() {
		defer close(c.served)
		_ = c.server.Serve(l) // it ends with close
	}()
	return c, nil
}

func (c *control) env() []string { return []string{URLEnv + "=" + c.url, TokenEnv + "=" + c.token} }

func (c *control) close() {
	if c.returned.Load() {
		ctx, cancel := context.WithTimeout(context.Background(), answerTimeout)
		defer cancel()
		_ = c.server.Shutdown(ctx) // after the time-out, Close cuts the answer off
	}
	_ = c.server.Close() // no caller is left
	<-c.served
}

func (c *control) authorized(mux *http.ServeMux) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, route := mux.Handler(r)
		switch {
		case subtle.ConstantTimeCompare([]byte(r.Header.Get("Authorization")), []byte("Bearer "+c.token)) != 1:
			answer(w, http.StatusUnauthorized, failure{`the token is missing or wrong: send the header "Authorization: Bearer $` + TokenEnv + `"`})
		case route == "":
			answer(w, http.StatusNotFound, failure{fmt.Sprintf(
				"there is no route %s %s: use GET /clock, /events, /calls or /received, POST /advance, /quiet, /reset, /mocks, /trigger, /configure, /faults or /environments, or DELETE /faults, /mocks or /environment", r.Method, r.URL.Path)})
		default:
			c.overlap.serve(w, r, mux)
		}
	})
}

// failure is the body of an error.
type failure struct {
	Error string `json:"error"`
}

// handle adds a route whose body, if it has one, is the JSON of In.
func handle[In any](mux *http.ServeMux, pattern string, f func(*http.Request, In) (any, error)) {
	mux.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) {
		var in In
		decoder := json.NewDecoder(http.MaxBytesReader(w, r.Body, maxRequest))
		decoder.DisallowUnknownFields()
		if err := decoder.Decode(&in); err != nil && !errors.Is(err, io.EOF) {
			answer(w, http.StatusBadRequest, failure{fmt.Sprintf("the body is not the JSON of %s: %v", pattern, err)})
			return
		}
		out, err := f(r, in)
		if err != nil {
			answer(w, statusOf(err), failure{err.Error()})
			return
		}
		answer(w, http.StatusOK, out)
	})
}

func statusOf(err error) int {
	switch {
	case errors.Is(err, errInput), errors.Is(err, testclock.ErrInvalid), errors.Is(err, testclock.ErrTooMany), errors.Is(err, testops.ErrInvalid):
		return http.StatusBadRequest
	case errors.Is(err, errConflict), errors.Is(err, testclock.ErrBusy), errors.Is(err, context.DeadlineExceeded):
		return http.StatusConflict
	}
	return http.StatusInternalServerError
}

func answer(w http.ResponseWriter, status int, body any) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	var text strings.Builder
	encoder := json.NewEncoder(&text)
	encoder.SetEscapeHTML(false)
	_ = encoder.Encode(body)                                // all bodies are valid JSON
	_, _ = io.WriteString(w, printable.JSON(text.String())) // the caller may have left
}

// Time is the answer of the routes of the clock.
type Time struct {
	Now time.Time `json:"now"`
	// Offset is how far the clock is ahead, as a duration of Go.
	Offset string `json:"offset"`
}

func (c *control) now() Time {
	return Time{Now: c.clock.Now().UTC(), Offset: c.clock.Offset().String()}
}

// Wait is the body of POST /quiet.
type Wait struct {
	// Timeout is a duration of Go. The default is testclock.DefaultTimeout.
	Timeout string `json:"timeout,omitempty"`
}

func (w Wait) timeout() (time.Duration, error) {
	if w.Timeout == "" {
		return testclock.DefaultTimeout, nil
	}
	return duration("timeout", w.Timeout)
}

// Jump is the body of POST /advance.
type Jump struct {
	// By is a duration of Go, or a number of days such as 3d.
	By string `json:"by"`
	// Except names what the jump does not wait for. See testclock.Clock.Advance.
	Except []string `json:"except,omitempty"`
	Wait
}

func duration(field, text string) (time.Duration, error) {
	d, err := workflows.ParseDuration(text)
	switch {
	case strings.HasPrefix(text, "-"):
		return 0, fmt.Errorf("%w: %s %q is negative: time only goes forward", errInput, field, text)
	case err != nil:
		return 0, fmt.Errorf("%w: %s %q is not a duration such as 90s, 1h30m or 3d", errInput, field, text)
	}
	return d, nil
}

func (c *control) advance(r *http.Request, in Jump) (any, error) {
	by, err := duration("by", in.By)
	if err != nil {
		return nil, err
	}
	timeout, err := in.timeout()
	if err != nil {
		return nil, err
	}
	skipped, err := c.clock.Jump(r.Context(), by, timeout, in.Except...)
	if err != nil && skipped.Count > 0 {
		err = fmt.Errorf("%w\n%s", err, skipped)
	}
	return Advanced{Time: c.now(), Skipped: skipped}, err
}

func (c *control) quiet(r *http.Request, in Wait) (any, error) {
	timeout, err := in.timeout()
	if err == nil {
		err = c.clock.Quiet(r.Context(), timeout)
	}
	return c.now(), err
}
