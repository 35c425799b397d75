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
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/hyperdapr/dapr/pkg/cli/daprtest/testclock"
	"github.com/hyperdapr/dapr/pkg/cli/daprtest/testops"
	"github.com/hyperdapr/dapr/pkg/network/freeport"
	"github.com/hyperdapr/dapr/pkg/text/printable"
)

// maxRequest limits the body of a request to the test API, in bytes.
const maxRequest = 1 << 20

// responseTimeout is how long an environment that has ended waits until its last responses are sent.
const responseTimeout = 10 * time.Second

var (
	// errInput is in the error for a request that cannot be understood.
	errInput = errors.New("wrong request")
	// errConflict is in the error for a request that the state of the run does not allow.
	errConflict = errors.New("conflict")
)

// apiServer serves the test API of one environment.
type apiServer struct {
	url, token string
	overlap    *overlapDetector
	loan       *loan
	server     *http.Server
	// stopped is closed when the server has stopped accepting connections.
	stopped chan struct{}
	// deleteRequested tells that a test waits for the response to DELETE /environment.
	deleteRequested atomic.Bool
}

// startAPI starts the test API on a free port. Call close on the result.
func (e *environment) startAPI(clock *testclock.Clock, res *resources) (*apiServer, error) {
	listener, err := freeport.Listen("127.0.0.1", 0, "")
	if err != nil {
		return nil, err
	}
	s := &apiServer{
		url:     "http://" + listener.Addr().String(),
		token:   rand.Text(),
		overlap: newOverlapDetector(),
		loan:    &e.loan,
		stopped: make(chan struct{}),
	}
	mux := http.NewServeMux()
	addClockRoutes(mux, clock)
	handle(mux, "POST /environments", func(r *http.Request, in environmentRequest) (any, error) {
		if err := e.run.checkRequest(in); err != nil {
			return nil, err
		}
		in.readHints(r.URL.Query())
		if variables := e.loan.take(in); variables != nil {
			return variables, nil
		}
		return e.run.addEnvironment(r.Context(), in)
	})
	handle(mux, "DELETE /environment", func(r *http.Request, in returnRequest) (any, error) {
		if e.loan.end(in.Passed) {
			report, err := e.reportLoan(r.Context(), in.Passed)
			return report, errors.Join(err, e.resetLoan(r.Context(), res.mocks))
		}
		s.deleteRequested.Store(e.owner != nil)
		return e.serveDelete(in)
	})
	handle(mux, "GET /report", e.serveReport)
	addOperationRoutes(mux, testops.New(e.testMode, clock), res, &e.resets, e.beginTest)
	addMockRoutes(mux, e.testMode, res.mocks)
	s.server = &http.Server{Handler: s.guard(mux), ReadHeaderTimeout: time.Minute, ConnContext: withClient}
	go func() {
		defer close(s.stopped)
		_ = s.server.Serve(listener) // It always returns an error, also after close.
	}()
	return s, nil
}

// variables returns the address and the token of the server, as NAME=VALUE.
func (s *apiServer) variables() []string {
	return []string{URLEnv + "=" + s.url, TokenEnv + "=" + s.token}
}

// close stops the server. It waits for running requests only if one of them is DELETE /environment.
func (s *apiServer) close() {
	if s.deleteRequested.Load() {
		ctx, cancel := context.WithTimeout(context.Background(), responseTimeout)
		defer cancel()
		_ = s.server.Shutdown(ctx) // After the time-out, Close cuts the response off.
	}
	_ = s.server.Close() // No caller is left who could act on an error.
	<-s.stopped
}

// guard refuses requests without the token, for unknown routes, and from tests that overlap. It passes the others to mux.
func (s *apiServer) guard(mux *http.ServeMux) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, route := mux.Handler(r)
		switch {
		case !s.hasToken(r):
			writeError(w, http.StatusUnauthorized, `the token is missing or wrong: send the header "Authorization: Bearer $`+TokenEnv+`"`)
		case route == "":
			writeError(w, http.StatusNotFound, fmt.Sprintf(
				"there is no route %s %s: use GET /clock, /events, /calls, /received or /report, POST /advance, /quiet, /reset, /mocks, /trigger, /configure, /faults or /environments, or DELETE /faults, /mocks or /environment", r.Method, r.URL.Path))
		default:
			if usesEnvironment(r) {
				s.loan.noteUse()
			}
			s.overlap.serve(w, r, mux)
		}
	})
}

// usesEnvironment reports whether a request shows that a test works in this environment. Apps read the clock too.
func usesEnvironment(r *http.Request) bool {
	return !slices.Contains([]string{"/clock", "/environments", "/environment"}, r.URL.Path)
}

func (s *apiServer) hasToken(r *http.Request) bool {
	return subtle.ConstantTimeCompare([]byte(r.Header.Get("Authorization")), []byte("Bearer "+s.token)) == 1
}

// handle adds a route whose body, if it has one, is the JSON of In. The response is the result of f, or else its error.
func handle[In any](mux *http.ServeMux, pattern string, f func(*http.Request, In) (any, error)) {
	mux.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) {
		var in In
		decoder := json.NewDecoder(http.MaxBytesReader(w, r.Body, maxRequest))
		decoder.DisallowUnknownFields()
		err := decoder.Decode(&in)
		if err != nil && !errors.Is(err, io.EOF) {
			writeError(w, http.StatusBadRequest, fmt.Sprintf("the body is not the JSON of %s: %v", pattern, err))
			return
		}
		out, err := f(r, in)
		if err != nil {
			writeError(w, statusOf(err), err.Error())
			return
		}
		writeResponse(w, http.StatusOK, out)
	})
}

func statusOf(err error) int {
	switch {
	case errors.Is(err, errInput), errors.Is(err, testclock.ErrInvalid), errors.Is(err, testclock.ErrStart), errors.Is(err, testclock.ErrTooMany), errors.Is(err, testops.ErrInvalid):
		return http.StatusBadRequest
	case errors.Is(err, errConflict), errors.Is(err, testclock.ErrBusy), errors.Is(err, context.DeadlineExceeded):
		return http.StatusConflict
	}
	return http.StatusInternalServerError
}

type errorResponse struct {
	Error string `json:"error"`
}

func writeError(w http.ResponseWriter, status int, message string) {
	writeResponse(w, status, errorResponse{Error: message})
}

func writeResponse(w http.ResponseWriter, status int, body any) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	var text strings.Builder
	encoder := json.NewEncoder(&text)
	encoder.SetEscapeHTML(false)
	_ = encoder.Encode(body)                                // All bodies can be encoded.
	_, _ = io.WriteString(w, printable.JSON(text.String())) // The caller may have left.
}
