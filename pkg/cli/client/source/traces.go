package source

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/url"
	"strings"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubernetes"
	"github.com/hyperdapr/dapr/pkg/cli/machine/local"
	"github.com/hyperdapr/dapr/pkg/telemetry/zipkin"
)

// maxTraces is the limit for a response of Zipkin, in bytes.
const maxTraces = 64 << 20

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

// askZipkin goes through the API server's proxy for Services.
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
