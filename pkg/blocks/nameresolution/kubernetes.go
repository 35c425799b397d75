package nameresolution

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"strconv"
	"strings"

	contrib "github.com/dapr/components-contrib/nameresolution"

	"github.com/hyperdapr/dapr/pkg/resource/valuecheck"
)

// NewKubernetes returns a resolver that builds the DNS name of an app's sidecar.
//
// The library's driver uses text/template, which can call every method of every type. The linker
// would keep all of them, and daprd would be a third larger.
func NewKubernetes(*slog.Logger) Resolver { return new(kubernetes) }

type kubernetes struct {
	template string // its fields are written without spaces
}

// Init reads the domain of the cluster, or the template of the addresses.
func (r *kubernetes) Init(_ context.Context, md contrib.Metadata) error {
	settings, _ := md.Configuration.(map[string]any)
	domain, _ := settings["clusterDomain"].(string)
	template, _ := settings["template"].(string)
	if template == "" {
		r.template = "{{.ID}}-dapr.{{.Namespace}}.svc." + cmp.Or(domain, "cluster.local") + ":{{.Port}}"
		return nil
	}
	plain, ok := valuecheck.ResolverTemplate(template)
	if !ok {
		return fmt.Errorf("template %q: only {{.ID}}, {{.Namespace}} and {{.Port}} are possible", template)
	}
	r.template = plain
	return nil
}

// ResolveID returns "host:port".
func (r *kubernetes) ResolveID(_ context.Context, req contrib.ResolveRequest) (string, error) {
	address := strings.ReplaceAll(r.template, "{{.Port}}", strconv.Itoa(req.Port))
	address = strings.ReplaceAll(address, "{{.Namespace}}", req.Namespace)
	return strings.ReplaceAll(address, "{{.ID}}", req.ID), nil
}

// ExplainAbsence returns an error if DNS knows no pod at an address that ResolveID has returned, and else nil.
func (*kubernetes) ExplainAbsence(ctx context.Context, appID, namespace, address string) error {
	host, _, _ := net.SplitHostPort(address)
	_, err := net.DefaultResolver.LookupHost(ctx, host)
	if dns, ok := errors.AsType[*net.DNSError](err); !ok || !dns.IsNotFound || host == "" {
		return nil
	}
	return fmt.Errorf(`the app %s has no pods that are ready in the namespace %s, because DNS does not know %s: check the app id, and see "dapr list -k -A"`, appID, namespace, host)
}

// Close implements io.Closer.
func (r *kubernetes) Close() error { return nil }
