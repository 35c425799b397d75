package traces

import (
	"cmp"
	"compress/gzip"
	"context"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"errors"
	"io"
	"maps"
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	collectorv1 "go.opentelemetry.io/proto/otlp/collector/trace/v1"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	"github.com/hyperdapr/dapr/pkg/system/disk"
	"github.com/hyperdapr/dapr/pkg/telemetry/genai"
	"github.com/hyperdapr/dapr/pkg/telemetry/zipkin"
)

// maxBody is the size limit of a request with spans, in bytes, without compression.
const maxBody = 16 << 20

// receiveTimeout is how long a client may take to send a request.
const receiveTimeout = time.Minute

// API returns the part of Zipkin's API that reads traces. Unlike Zipkin, it keeps the case of names, and the
// routes "traces" and "services" take a "namespace".
func (s *Store) API() http.Handler { return s.api(func(result any) any { return result }) }

// api passes each result through present.
func (s *Store) api(present func(result any) any) http.Handler {
	mux := http.NewServeMux()
	get := func(path string, read func(ctx context.Context, r *http.Request) (any, error)) {
		mux.HandleFunc("GET /api/v2/"+path, func(w http.ResponseWriter, r *http.Request) {
			result, err := read(r.Context(), r)
			if err != nil {
				http.Error(w, err.Error(), http.StatusInternalServerError)
				return
			}
			w.Header().Set("Content-Type", "application/json")
			_ = json.NewEncoder(w).Encode(present(result)) // an error means that the client has left
		})
	}
	get("services", func(ctx context.Context, r *http.Request) (any, error) {
		return s.Services(ctx, r.FormValue("namespace"))
	})
	get("spans", func(ctx context.Context, r *http.Request) (any, error) {
		return s.Names(ctx, r.FormValue("serviceName"))
	})
	get("traces", func(ctx context.Context, r *http.Request) (any, error) {
		until, since := period(r)
		return s.Traces(ctx, Query{
			Namespace: r.FormValue("namespace"),
			Service:   r.FormValue("serviceName"), Name: r.FormValue("spanName"), Failed: r.FormValue("annotationQuery") == zipkin.ErrorTag,
			Longer: time.Duration(number(r, "minDuration", 0)) * time.Microsecond, Since: since, Until: until, Limit: min(number(r, "limit", 10), 1000),
		})
	})
	get("dependencies", func(ctx context.Context, r *http.Request) (any, error) {
		until, since := period(r)
		return s.Links(ctx, since, until)
	})
	mux.HandleFunc("GET /api/v2/trace/{id}", func(w http.ResponseWriter, r *http.Request) {
		spans, err := s.Trace(r.Context(), strings.ToLower(r.PathValue("id")))
		switch {
		case err != nil:
			http.Error(w, err.Error(), http.StatusInternalServerError)
		case len(spans) == 0:
			http.Error(w, "there is no trace with this id", http.StatusNotFound)
		default:
			w.Header().Set("Content-Type", "application/json")
			_ = json.NewEncoder(w).Encode(present(spans))
		}
	})
	return mux
}

// lowerNames puts the names of the spans and apps in a result into lower case, as Zipkin returns them.
func lowerNames(result any) any {
	switch result := result.(type) {
	case []string:
		for i, name := range result {
			result[i] = strings.ToLower(name)
		}
		slices.Sort(result)
		return slices.Compact(result)
	case []Link:
		for i, l := range result {
			result[i].Parent, result[i].Child = strings.ToLower(l.Parent), strings.ToLower(l.Child)
		}
	case [][]zipkin.Span:
		for _, spans := range result {
			lowerNames(spans)
		}
	case []zipkin.Span:
		for i, span := range result {
			result[i].Name = strings.ToLower(span.Name)
			for _, e := range []*zipkin.Endpoint{span.LocalEndpoint, span.RemoteEndpoint} {
				if e != nil {
					e.ServiceName = strings.ToLower(e.ServiceName)
				}
			}
		}
	}
	return result
}

// period returns the time that a request asks for: lookback before endTs, both in milliseconds.
func period(r *http.Request) (until, since time.Time) {
	until = time.UnixMilli(int64(number(r, "endTs", int(time.Now().Add(time.Minute).UnixMilli()))))
	return until, until.Add(-time.Duration(number(r, "lookback", int(maxAge.Milliseconds()))) * time.Millisecond)
}

func number(r *http.Request, name string, otherwise int) int {
	n, err := strconv.Atoi(r.FormValue(name))
	if err != nil || n < 0 {
		return otherwise
	}
	return n
}

// NewServer returns a server that receives spans in the formats of Zipkin and OpenTelemetry (HTTP
// and gRPC), and serves Zipkin's API.
func (s *Store) NewServer() *http.Server {
	rpc := grpc.NewServer(grpc.MaxRecvMsgSize(maxBody))
	collectorv1.RegisterTraceServiceServer(rpc, &exports{store: s})
	mux := s.receiver(http.Header{genai.LocalStoreHeader: {"true"}})
	mux.Handle("/api/v2/", s.api(lowerNames))
	mux.HandleFunc("GET /{$}", func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, "This port collects the traces of your apps. To list them, type: dapr trace\n"+
			"Programs for Zipkin find them at /api/v2/traces\n") // an error means that the client has left
	})
	protocols := new(http.Protocols)
	protocols.SetHTTP1(true)
	protocols.SetUnencryptedHTTP2(true)
	return &http.Server{Protocols: protocols, ReadHeaderTimeout: 10 * time.Second, ReadTimeout: receiveTimeout, IdleTimeout: 5 * time.Minute, Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case isWebsite(r):
			http.Error(w, "websites cannot read or send traces", http.StatusForbidden)
		case r.ProtoMajor == 2 && strings.HasPrefix(r.Header.Get("Content-Type"), "application/grpc"):
			rpc.ServeHTTP(w, r)
		default:
			mux.ServeHTTP(w, r)
		}
	})}
}

// receiver returns the routes that take spans over HTTP. The response to accepted spans has the header.
func (s *Store) receiver(header http.Header) *http.ServeMux {
	mux := http.NewServeMux()
	mux.HandleFunc("POST /api/v2/spans", s.receive(header, func(body []byte, _ bool) (spans []zipkin.Span, err error) {
		return spans, json.Unmarshal(body, &spans)
	}))
	mux.HandleFunc("POST /v1/traces", s.receive(header, func(body []byte, isJSON bool) ([]zipkin.Span, error) {
		req := new(collectorv1.ExportTraceServiceRequest)
		if isJSON {
			err := protojson.UnmarshalOptions{DiscardUnknown: true}.Unmarshal(body, req)
			// The IDs are hexadecimal digits, but protojson has read them as base64.
			return fromOTLP(req, base64.StdEncoding.EncodeToString), err
		}
		err := proto.Unmarshal(body, req)
		return fromOTLP(req, hex.EncodeToString), err
	}))
	return mux
}

// isWebsite reports whether a browser sent the request for a page, or for a website that has
// pointed its own name to this machine.
func isWebsite(r *http.Request) bool {
	host, _, err := net.SplitHostPort(r.Host)
	if err != nil {
		host = r.Host
	}
	local := host == "localhost" || net.ParseIP(strings.Trim(host, "[]")) != nil
	return !local || r.Header.Get("Origin") != "" || r.Header.Get("Sec-Fetch-Site") == "cross-site"
}

// receive returns the handler for spans in one format.
func (s *Store) receive(header http.Header, decode func(body []byte, isJSON bool) ([]zipkin.Span, error)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		body, err := read(w, r)
		if err == nil {
			var spans []zipkin.Span
			if spans, err = decode(body, strings.HasPrefix(r.Header.Get("Content-Type"), "application/json")); err == nil {
				err = s.Add(r.Context(), spans)
			}
		}
		switch {
		case disk.IsFull(err):
			http.Error(w, err.Error(), http.StatusInsufficientStorage)
		case err != nil:
			http.Error(w, err.Error(), http.StatusBadRequest)
		default:
			maps.Copy(w.Header(), header)
			w.WriteHeader(http.StatusAccepted)
		}
	}
}

var errTooLarge = errors.New("the request is larger than 16 MiB: send fewer spans at a time")

func read(w http.ResponseWriter, r *http.Request) ([]byte, error) {
	var from io.Reader = http.MaxBytesReader(w, r.Body, maxBody)
	if strings.EqualFold(cmp.Or(r.Header.Get("Content-Encoding"), "identity"), "gzip") {
		unpacked, err := gzip.NewReader(from)
		if err != nil {
			return nil, err
		}
		from = unpacked
	}
	body, err := io.ReadAll(io.LimitReader(from, maxBody+1))
	if len(body) > maxBody {
		err = errTooLarge
	}
	return body, err
}
