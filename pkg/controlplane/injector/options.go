package injector

import (
	"cmp"
	"crypto/x509"
	"fmt"
	"os"
	"strings"

	"github.com/hyperdapr/dapr/pkg/controlplane/service"
	"github.com/hyperdapr/dapr/pkg/resource/inject"
)

// options are the settings from the environment variables.
type options struct {
	settings   inject.Settings
	requesters requesters
	// sentryAddress is where the injector requests its own certificate.
	sentryAddress string
	anchorsFile   string
	// clientCAs verify the API server's client certificate; nil: it has none.
	clientCAs *x509.CertPool
}

// optionsFrom reads the environment variables.
func optionsFrom(env service.LookupEnv) (*options, error) {
	for _, name := range []string{"SIDECAR_IMAGE", "NAMESPACE"} {
		if env.Get(name) == "" {
			return nil, service.Usagef("environment variable %s is missing: the chart sets it", name)
		}
	}
	s, err := inject.SettingsFromEnv(env.Get)
	if err != nil {
		return nil, service.Usagef("%v", err)
	}
	if env.Get("KUBE_CLUSTER_DOMAIN") == "" {
		s.ClusterDomain = clusterDomain(resolvConf())
	}

	o := &options{
		settings:      s,
		sentryAddress: cmp.Or(s.SentryAddress, fmt.Sprintf("dapr-sentry.%s.svc:443", s.Namespace)),
		anchorsFile:   cmp.Or(env.Get("DAPR_TRUST_ANCHORS_FILE"), "/var/run/dapr.io/tls/ca.crt"),
	}
	if text := env.Get("WEBHOOK_CLIENT_CA"); text != "" {
		o.clientCAs = x509.NewCertPool()
		if !o.clientCAs.AppendCertsFromPEM([]byte(text)) {
			return nil, service.Usagef("environment variable WEBHOOK_CLIENT_CA contains no PEM certificate: set it to the authority of the API server's client certificate, or remove it")
		}
	}
	o.requesters, err = newRequesters(env)
	return o, err
}

func badVariable(name, value, fix string) error {
	return service.Usagef("environment variable %s is %q: %s", name, value, fix)
}

func resolvConf() string {
	text, err := os.ReadFile("/etc/resolv.conf")
	if err != nil {
		return "" // the default domain is used
	}
	return string(text)
}

// clusterDomain finds the DNS domain of the cluster, such as cluster.local, in a
// pod's resolv.conf.
func clusterDomain(resolvConf string) string {
	for line := range strings.Lines(resolvConf) {
		fields := strings.Fields(line)
		if len(fields) == 0 || fields[0] != "search" {
			continue
		}
		for _, suffix := range fields[1:] {
			if domain, ok := strings.CutPrefix(suffix, "svc."); ok {
				return strings.TrimSuffix(domain, ".")
			}
		}
	}
	return "cluster.local"
}
