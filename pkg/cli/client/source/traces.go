package source

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubernetes"
	"github.com/hyperdapr/dapr/pkg/cli/cluster/portforward"
	"github.com/hyperdapr/dapr/pkg/cli/machine/local"
	"github.com/hyperdapr/dapr/pkg/telemetry/zipkin"
)

const (
	// maxTraces is the limit for a response of Zipkin, and maxRefusal for the text of its error, in bytes.
	maxTraces, maxRefusal = 64 << 20, 1 << 10
	// storeTimeout bounds a request to a project's trace store, with its port-forward.
	storeTimeout = time.Minute
)

// ErrNoZipkin means that no Configuration of the namespace sends traces to a Service of the cluster in Zipkin's format.
var ErrNoZipkin = errors.New("no Zipkin is configured")

func (c cluster) Traces(ctx context.Context, q local.TraceQuery) (traces [][]zipkin.Span, err error) {
	err = c.askZipkin(ctx, "traces", q.Values(), &traces)
	return traces, err
}

func (c cluster) Trace(ctx context.Context, id string) (spans []zipkin.Span, err error) {
	err = c.askZipkin(ctx, "trace/"+id, nil, &spans)
	return spans, err
}

func (c cluster) TracedApps(ctx context.Context) (ids []string, err error) {
	err = c.askZipkin(ctx, "services", nil, &ids)
	return ids, err
}

// askZipkin asks the first Service that a Configuration names. Unless that is a project's trace store, it goes through the
// API server's proxy for Services.
func (c cluster) askZipkin(ctx context.Context, path string, query url.Values, result any) error {
	configurations, err := c.Cluster.Resources(ctx, kubernetes.Configurations, c.Namespace)
	if err != nil {
		return err
	}
	for _, config := range configurations {
		address, _, _ := unstructured.NestedString(config.Spec, "tracing", "zipkin", "endpointAddress") // "" if there is none
		z, ok := zipkinAt(address, c.Namespace)
		if !ok {
			continue
		}
		if isStore, err := c.askStore(ctx, z, path+"?"+query.Encode(), result); isStore || err != nil {
			return err
		}
		params := map[string]string{}
		for name := range query {
			params[name] = query.Get(name)
		}
		body, err := c.Cluster.Clientset.CoreV1().Services(z.namespace).ProxyGet(z.scheme, z.name, z.port, z.api+path, params).Stream(ctx)
		if err == nil {
			defer body.Close()
			err = json.NewDecoder(io.LimitReader(body, maxTraces)).Decode(result)
		}
		if err != nil {
			return fmt.Errorf("query Zipkin at the Service %s/%s, which the Configuration %s names: %w", z.namespace, z.name, config.Name, err)
		}
		return nil
	}
	return ErrNoZipkin
}

// askStore reads a path of the API through a port-forward, if the Service is that of a project's trace store.
func (c cluster) askStore(ctx context.Context, z service, path string, result any) (isStore bool, err error) {
	if z.namespace != c.Namespace {
		return false, nil
	}
	store, err := c.Cluster.FindTraceStore(ctx, z.namespace, z.name)
	if store.Pod == "" {
		return false, err
	}
	ctx, cancel := context.WithTimeout(ctx, storeTimeout)
	defer cancel()
	forward := portforward.New(c.Cluster.Config(), z.namespace, store.Pod)
	defer forward.Close()
	if err := readStore(ctx, forward.To(store.Port), z.api+path, result); err != nil {
		return true, fmt.Errorf("read the trace store %s: %w", z.name, err)
	}
	return true, nil
}

func readStore(ctx context.Context, dial func(context.Context) (net.Conn, error), path string, result any) error {
	response, err := get(ctx, dial, path)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		why, _ := io.ReadAll(io.LimitReader(response.Body, maxRefusal)) // The request has failed anyway.
		return errors.New(cmp.Or(strings.TrimSpace(string(why)), response.Status))
	}
	return json.NewDecoder(io.LimitReader(response.Body, maxTraces)).Decode(result)
}

// service is where Zipkin's API is in a cluster.
type service struct{ scheme, name, namespace, port, api string }

// zipkinAt reads an address such as http://zipkin.tracing.svc.cluster.local:9411/api/v2/spans.
func zipkinAt(address, namespace string) (z service, ok bool) {
	u, err := url.Parse(address)
	if err != nil {
		return z, false
	}
	labels := strings.Split(u.Hostname(), ".")
	// Without a port, the API server's proxy would look for one that has no name.
	defaultPort := "80"
	if u.Scheme == "https" {
		defaultPort = "443"
	}
	z = service{scheme: u.Scheme, name: labels[0], namespace: namespace, port: cmp.Or(u.Port(), defaultPort)}
	if len(labels) > 1 {
		z.namespace = labels[1]
	}
	z.api, ok = strings.CutSuffix(u.Path, "spans")
	return z, ok && z.name != "" && z.name != "localhost" && (len(labels) < 3 || labels[2] == "svc")
}
