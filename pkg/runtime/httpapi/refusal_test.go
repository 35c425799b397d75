package httpapi_test

import (
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"

	"github.com/hyperdapr/dapr/pkg/protocol/apierror"
	"github.com/hyperdapr/dapr/pkg/protocol/symptom"
	"github.com/hyperdapr/dapr/pkg/runtime/apifilter"
	"github.com/hyperdapr/dapr/pkg/runtime/diagnostics"
	"github.com/hyperdapr/dapr/pkg/runtime/httpapi"
	"github.com/hyperdapr/dapr/pkg/runtime/tracing/spantest"
	"github.com/hyperdapr/dapr/pkg/telemetry/zipkin"
	"github.com/hyperdapr/dapr/test/helpers/lockedbuffer"
)

// refusingOptions has a guard of each kind. The last segment of a path chooses what its handler does.
func refusingOptions() httpapi.Options {
	fail := func(status int, text string) error {
		return apierror.New("ERR_TEST", status, codes.Unknown, "%s", text)
	}
	upload := func(_ http.ResponseWriter, r *http.Request) error {
		var body any
		if err := httpapi.DecodeJSON(r, &body); err != nil {
			return err
		}
		return map[string]error{
			"large": fail(413, "raise maxSize"), "missing": fail(404, "no such file"), "conflict": fail(409, "other ETag"), "down": errors.New("no server"),
			"quoting": fail(400, "bad URL postgres://me:swordfish@db, key sk-0123456789abcdefghij"),
			"long":    fail(400, strings.Repeat("ä", 425)+" postgres://me:swordfish"+strings.Repeat("x", 5000)+"@db"),
		}[httpapi.Param(r, "name")]
	}
	invoke := func(w http.ResponseWriter, r *http.Request) error {
		if r.Header.Get("Dapr-App-Id") == "" {
			return fail(404, "failed getting app id")
		}
		http.Error(w, "the app's own", http.StatusBadRequest)
		return nil
	}
	o := httpapi.Options{Token: "hunter2", MaxBody: 100, RefuseWebsites: true, Fallback: invoke, Routes: []httpapi.Route{
		{Path: "/files/{store}/{name}", Group: "binarystore", Version: "v1", Name: "SetFile", Handler: upload},
		{Path: "/secrets/{store}/{name}", Group: "secrets", Version: "v1", Name: "GetSecret", Handler: upload},
		{Path: "/polled", Group: "metadata", Version: "v1", Name: "Poll", Handler: upload, Untraced: true},
	}}
	o.Filter = apifilter.Filter{Denied: []apifilter.Rule{{Name: "secrets", Version: "v1", Protocol: "http"}}}
	o.Pipeline = func(w http.ResponseWriter, r *http.Request, next http.Handler) error {
		if r.Header.Get("Limited") != "" {
			w.WriteHeader(http.StatusTooManyRequests)
		} else {
			next.ServeHTTP(w, r)
		}
		return nil
	}
	return o
}

type refusedRequest struct{ path, header, value, body string }

func (q refusedRequest) send(s *httpapi.Server) *httptest.ResponseRecorder {
	r := httptest.NewRequest(http.MethodPut, "http://localhost"+q.path, strings.NewReader("1"+q.body))
	r.Header.Set("Dapr-Api-Token", "hunter2")
	if q.header != "" {
		r.Header.Set(q.header, q.value)
	}
	w := httptest.NewRecorder()
	s.ServeHTTP(w, r)
	return w
}

var refusedRequests = map[string]struct {
	refusedRequest
	// span is a part of the span's error. symptom has the operation and the component, or is "" for none.
	span, symptom string
}{
	"a handler":      {refusedRequest{path: "/files/docs/large"}, "Code(413): Request Entity Too Large: raise maxSize", "SetFile docs"},
	"another store":  {refusedRequest{path: "/files/other/large"}, "raise maxSize", "SetFile "},
	"the token":      {refusedRequest{path: "/files/docs/a", header: "Dapr-Api-Token", value: "swordfish"}, "Code(401): Unauthorized: invalid api token", "SetFile docs"},
	"a website":      {refusedRequest{path: "/files/docs/a", header: "Origin", value: "https://example.com"}, "--allowed-origins", "SetFile docs"},
	"the size":       {refusedRequest{path: "/files/docs/a", body: strings.Repeat(" ", 200)}, "--max-body-size", "SetFile docs"},
	"the API lists":  {refusedRequest{path: "/secrets/docs/a"}, "do not allow the group secrets", "GetSecret docs"},
	"no route":       {refusedRequest{path: "/fiels/docs/a"}, `no route for PUT "/fiels/docs/a"`, "unknown route "},
	"a middleware":   {refusedRequest{path: "/files/docs/a", header: "Limited", value: "yes"}, "spec.httpPipeline", "SetFile docs"},
	"a secret":       {refusedRequest{path: "/files/docs/quoting"}, "postgres://me:***@db, key ***", "SetFile docs"},
	"a cut secret":   {refusedRequest{path: "/files/docs/long"}, "postgres://me:***", "SetFile docs"},
	"a missing file": {refusedRequest{path: "/files/docs/missing"}, "no such file", ""},
	"a conflict":     {refusedRequest{path: "/files/docs/conflict"}, "other ETag", ""},
	"a failure":      {refusedRequest{path: "/files/docs/down"}, "no server", "SetFile docs (requests)"},
	"the called app": {refusedRequest{path: "/orders", header: "Dapr-App-Id", value: "shop"}, "Code(400): Bad Request", ""},
}

func TestASpanSaysWhyItsRequestFailed(t *testing.T) {
	for name, tt := range refusedRequests {
		t.Run(name, func(t *testing.T) {
			_, tracer, finish := spantest.Start(t, false)
			o := refusingOptions()
			o.Tracer = tracer
			response := tt.send(httpapi.New(o))
			spans := finish()
			require.Len(t, spans, 1)
			assert.Contains(t, spans[0].Tags[zipkin.ErrorTag], tt.span)
			assert.LessOrEqual(t, len(spans[0].Tags[zipkin.ErrorTag]), 1<<10)
			assert.NotRegexp(t, "swordfish|hunter2|sk-0", fmt.Sprint(spans[0].Tags))
			if response.Code == http.StatusUnauthorized {
				assert.Empty(t, response.Header().Get("Traceparent"))
			}
		})
	}
}

// watchRefusals returns a server, and a function that lists its symptoms. Call it in a bubble of synctest.
func watchRefusals(t *testing.T, log *slog.Logger) (_ *httpapi.Server, _ *diagnostics.Recorder, list func() []string) {
	t.Helper()
	o := refusingOptions()
	o.Symptoms = diagnostics.New(log)
	o.Symptoms.SetComponents(map[string]bool{"docs": true, "images": true})
	return httpapi.New(o), o.Symptoms, func() (all []string) {
		for _, s := range o.Symptoms.Report(t.Context()).Symptoms {
			text := s.Reason + " " + s.Name
			if s.Kind != symptom.Refused {
				text += " (" + string(s.Kind) + ")"
			}
			all = append(all, text)
		}
		return all
	}
}

func keepSending(s *httpapi.Server, q refusedRequest) {
	for range 3 {
		q.send(s)
		time.Sleep(symptom.Patience / 2)
	}
}

func TestOnlyRefusalsAndFailuresAreASymptom(t *testing.T) {
	for name, tt := range refusedRequests {
		synctest.Test(t, func(t *testing.T) {
			s, _, list := watchRefusals(t, slog.New(slog.DiscardHandler))
			keepSending(s, refusedRequest{path: "/polled", header: "Dapr-Api-Token", value: "wrong"})
			keepSending(s, tt.refusedRequest)
			assert.Equal(t, tt.symptom, strings.Join(list(), ", "), name)
		})
	}
}

func TestTheSymptomOfRefusalsEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := new(lockedbuffer.Buffer)
		s, symptoms, list := watchRefusals(t, slog.New(slog.NewTextHandler(log, nil)))
		go symptoms.Work(t.Context())
		keepSending(s, refusedRequest{path: "/files/docs/large"})
		assert.False(t, symptoms.Failing(), "other work stays on its fast path")
		keepSending(s, refusedRequest{path: "/files/images/a"})
		keepSending(s, refusedRequest{path: "/files/docs/down"})
		assert.Equal(t, []string{"SetFile docs", "SetFile docs (requests)"}, list(), "neither another store nor a failure ends it")
		assert.Equal(t, 1, strings.Count(log.String(), `keeps refusing requests" operation=SetFile component=docs error="raise maxSize"`))
		refusedRequest{path: "/files/docs/a"}.send(s)
		assert.Empty(t, list())
		assert.False(t, symptoms.Refusing())

		keepSending(s, refusedRequest{path: "/files/docs/large"})
		time.Sleep(5 * time.Minute)
		assert.Empty(t, list())
	})
}

func TestCallersCannotAddSymptoms(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, _, list := watchRefusals(t, slog.New(slog.DiscardHandler))
		for range 3 {
			refusedRequest{path: "/files/docs/large"}.send(s)
			for i := range 200 {
				refusedRequest{path: fmt.Sprintf("/files/s%d/large", i)}.send(s)
				refusedRequest{path: fmt.Sprintf("/r%d", i)}.send(s)
			}
			time.Sleep(symptom.Patience)
		}
		assert.Equal(t, []string{"SetFile ", "unknown route ", "SetFile docs"}, list())
	})
}

func TestARefusalThatAnotherSymptomExplainsIsListedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, symptoms, list := watchRefusals(t, slog.New(slog.DiscardHandler))
		symptoms.Broken(symptom.Subject{Kind: symptom.Rejected, Name: "docs", Reason: "write"}, "", errors.New("raise maxSize"))
		keepSending(s, refusedRequest{path: "/files/docs/large"})
		assert.Equal(t, []string{"write docs (rejected)"}, list())
	})
}
