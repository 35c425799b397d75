package local

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/hyperdapr/dapr/pkg/cli/layout"
	"github.com/hyperdapr/dapr/pkg/network/freeport"
	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/telemetry/zipkin"
)

// tracePorts returns the ports of this machine to which a Configuration sends traces.
func tracePorts(c *resource.Configuration) []int {
	spec := c.Spec.Tracing
	if share, err := strconv.ParseFloat(spec.SamplingRate, 64); err != nil || share == 0 {
		return nil
	}
	var ports []int
	for _, address := range []string{spec.Zipkin.EndpointAddress, spec.Otel.EndpointAddress} {
		_, text, _ := net.SplitHostPort(Address(address))
		if port, _ := strconv.Atoi(text); port != 0 { // the sidecar reports a wrong port
			ports = append(ports, port)
		}
	}
	return ports
}

// Address returns HOST:PORT if value is an address or URL on this machine, else "".
func Address(value string) string {
	if u, err := url.Parse(value); err == nil && u.Host != "" {
		value = u.Host
	}
	host, port, err := net.SplitHostPort(value)
	if err != nil || port == "" || port == "0" || !freeport.IsLoopback(host) {
		return ""
	}
	return net.JoinHostPort(host, port)
}

// TraceQuery selects traces. The zero value selects the newest ones.
type TraceQuery struct {
	// Namespace leaves out the traces of other namespaces of this machine. A source sets it.
	Namespace string
	AppID     string
	// Failed selects traces with an error, and Longer those with a step that took at least this time.
	Failed bool
	Longer time.Duration
	Since  time.Time
	Limit  int
	// Until leaves out the steps that began later.
	Until time.Time
}

// ErrNoTraces means that no app on this machine has sent traces.
var ErrNoTraces = errors.New("there are no traces on this machine")

// Values returns the query for the route "traces" of Zipkin's API.
func (q TraceQuery) Values() url.Values {
	values := url.Values{"limit": {strconv.Itoa(q.Limit)}}
	if q.Namespace != "" {
		values.Set("namespace", q.Namespace)
	}
	if q.AppID != "" {
		values.Set("serviceName", q.AppID)
	}
	if q.Failed {
		values.Set("annotationQuery", zipkin.ErrorTag)
	}
	if q.Longer > 0 {
		values.Set("minDuration", strconv.FormatInt(q.Longer.Microseconds(), 10))
	}
	end := cmp.Or(q.Until, time.Now().Add(time.Minute))
	if !q.Since.IsZero() || !q.Until.IsZero() {
		values.Set("endTs", strconv.FormatInt(end.UnixMilli(), 10))
	}
	if !q.Since.IsZero() {
		values.Set("lookback", strconv.FormatInt(end.Sub(q.Since).Milliseconds(), 10))
	}
	return values
}

// Traces returns the spans of the newest traces, the newest trace first.
func Traces(ctx context.Context, l layout.Layout, env []string, q TraceQuery) (traces [][]zipkin.Span, err error) {
	err = readTraces(ctx, l, env, "traces?"+q.Values().Encode(), &traces)
	return traces, err
}

// TracedApps returns the apps that have spans in a namespace, sorted.
func TracedApps(ctx context.Context, l layout.Layout, env []string, namespace string) (ids []string, err error) {
	err = readTraces(ctx, l, env, "services?namespace="+url.QueryEscape(namespace), &ids)
	return ids, err
}

// Trace returns the spans of one trace. The beginning of its ID is enough.
func Trace(ctx context.Context, l layout.Layout, env []string, id string) (spans []zipkin.Span, err error) {
	err = readTraces(ctx, l, env, "trace/"+strings.ToLower(id), &spans)
	return spans, err
}

// readTraces asks the local service, and starts it if necessary.
func readTraces(ctx context.Context, l layout.Layout, env []string, path string, result any) error {
	if _, err := os.Stat(filepath.Join(l.LocalService(), "traces")); errors.Is(err, fs.ErrNotExist) {
		return ErrNoTraces
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	s, _, err := startLocal(ctx, l, l.ControlPlane(), env)
	if err != nil {
		return fmt.Errorf("start the service that keeps the traces: %w", err)
	}
	return s.Call(ctx, http.MethodGet, "/api/v2/"+path, result)
}
