package alerts

import (
	"context"
	"crypto/tls"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	sentryv1 "github.com/dapr/dapr/pkg/proto/sentry/v1"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"sigs.k8s.io/yaml"

	"github.com/hyperdapr/dapr/pkg/controlplane/kubeapi/kubeapitest"
	"github.com/hyperdapr/dapr/pkg/controlplane/service/servicetest"
	"github.com/hyperdapr/dapr/test/helpers/authority"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/rig"
	"github.com/hyperdapr/dapr/test/helpers/servers"
)

// A target is a pod that Prometheus scrapes.
type target struct{ namespace, pod, address string }

// installation is the control plane with mTLS, and apps in the namespace shop. It provokes what the alerts and the
// dashboards are about, because many series exist only then.
type installation struct {
	t       *testing.T
	targets []target
	// sendTraffic sends a few requests. It ignores failures, which the queries then show.
	sendTraffic func()
	// gone is the sidecar of an app whose work is overdue once the test has killed it.
	gone *rig.Sidecar

	sentry authority.Authority
	// joining has the flags with which a sidecar uses the control plane.
	joining []string
}

func startInstallation(t *testing.T) *installation {
	t.Helper()
	in := &installation{t: t}
	in.failRenewals()
	dir := in.startSentry()
	in.startPlacementAndScheduler([]string{"--sentry-address", in.sentry.Args[2], "--trust-anchors-file", filepath.Join(dir, "credentials", "ca.crt")})
	in.startOperatorAndInjector()
	in.startApps()
	return in
}

// start starts a service, and does not wait for it.
func (in *installation) start(pod string, env []string, args ...string) *rig.Process {
	metrics := servers.FreePort(in.t)
	in.targets = append(in.targets, target{"dapr-system", pod, "127.0.0.1:" + metrics})
	args = append(args, "--metrics-port", metrics, "--metrics-listen-address=127.0.0.1", "--healthz-port=0", "--healthz-listen-address=127.0.0.1")
	return rig.Spawn(in.t, in.t.TempDir(), "controlplane", args, env)
}

func (in *installation) startSidecar(appID string, g rig.Given) *rig.Sidecar {
	g.Env = append(g.Env, "NAMESPACE=shop", "DAPR_HOST_IP=127.0.0.1")
	s := rig.Launch(in.t, appID, g)
	s.Connect()
	in.targets = append(in.targets, target{"shop", appID + "-0", fmt.Sprint("127.0.0.1:", s.MetricsPort)})
	return s
}

// failRenewals starts a sidecar whose certificate authority ends after the first certificate.
func (in *installation) failRenewals() {
	ctx, stop := context.WithCancel(in.t.Context())
	defer stop()
	brief, wait, err := authority.Start(ctx, in.t.TempDir(), "{workloadCertTTL: 8s, allowedClockSkew: 1m}")
	require.NoError(in.t, err)
	in.t.Cleanup(func() { _ = wait() })
	in.startSidecar("brief", rig.Given{Args: brief.Args, Env: []string{brief.Env}}).WaitMetric(`dapr_runtime_mtls_init_total{app_id="brief"} 1`)
}

// startSentry returns the directory of sentry's files.
func (in *installation) startSentry() string {
	dir := in.t.TempDir()
	sentry, wait, err := authority.Start(in.t.Context(), dir, "{enabled: true}")
	require.NoError(in.t, err)
	in.t.Cleanup(func() { _ = wait() })
	in.sentry = sentry
	in.targets = append(in.targets, target{"dapr-system", "sentry-0", strings.TrimPrefix(sentry.Metrics, "http://")})

	conn, err := grpc.NewClient(sentry.Args[2], grpc.WithTransportCredentials(credentials.NewTLS(&tls.Config{InsecureSkipVerify: true})))
	require.NoError(in.t, err)
	defer conn.Close()
	_, err = sentryv1.NewCAClient(conn).SignCertificate(in.t.Context(), &sentryv1.SignCertificateRequest{})
	require.ErrorContains(in.t, err, "CSR is required")
	return dir
}

func (in *installation) startPlacementAndScheduler(trust []string) {
	placementPort, schedulerPort := servers.FreePort(in.t), servers.FreePort(in.t)
	scheduler := "127.0.0.1:" + schedulerPort
	in.start("placement-0", nil, slices.Concat([]string{
		"placement", "--tls-enabled", "--listen-address=127.0.0.1", "--port", placementPort, "--id=p", "--initial-cluster=p=127.0.0.1:" + servers.FreePort(in.t),
	}, trust)...)
	in.start("scheduler-0", nil, slices.Concat([]string{
		"scheduler", "--tls-enabled", "--listen-address=127.0.0.1", "--port", schedulerPort, "--admin-port=0", "--etcd-client-port=0",
		"--id=s", "--etcd-initial-cluster=s=https://127.0.0.1:" + servers.FreePort(in.t),
	}, trust)...)
	in.start("backup-0", nil, slices.Concat([]string{"scheduler", "backup", "--scheduler-address", scheduler, "--folder", in.t.TempDir()}, trust)...)
	in.joining = slices.Concat(in.sentry.Args, []string{"--placement-host-address=127.0.0.1:" + placementPort, "--scheduler-host-address", scheduler})
}

// startOperatorAndInjector starts the services that need an API server. They have a certificate authority of their
// own, which needs no tokens.
func (in *installation) startOperatorAndInjector() {
	api, ca := kubeapitest.Start(in.t), servicetest.StartCA(in.t)
	for path, text := range map[string]string{
		"/apis/dapr.io/v1alpha1/namespaces/dapr-system/configurations": `{apiVersion: dapr.io/v1alpha1, kind: Configuration, metadata: {name: daprsystem},
  spec: {mtls: {sentryAddress: "` + ca.Address + `"}}}`,
		"/apis/admissionregistration.k8s.io/v1/mutatingwebhookconfigurations": `{kind: MutatingWebhookConfiguration, metadata: {name: dapr-sidecar-injector}}`,
		"/apis/apps/v1/namespaces/shop/deployments": `{kind: Deployment, metadata: {name: orders, uid: u}, spec: {selector: {matchLabels: {app: orders}},
  template: {metadata: {annotations: {dapr.io/enabled: "true", dapr.io/app-id: orders}}}}}`,
	} {
		var object any
		require.NoError(in.t, yaml.Unmarshal([]byte(text), &object))
		api.Add(path, object)
	}
	kubeconfig := filepath.Join(in.t.TempDir(), "kubeconfig")
	require.NoError(in.t, os.WriteFile(kubeconfig, fmt.Appendf(nil,
		`{"clusters":[{"name":"c","cluster":{"server":%q}}],"contexts":[{"name":"c","context":{"cluster":"c"}}],"current-context":"c"}`, api.Config().Host), 0o600))
	env := []string{
		"NAMESPACE=dapr-system", "ENABLE_WEBHOOKS=false", "SIDECAR_IMAGE=daprd", "DAPR_SENTRY_ADDRESS=" + ca.Address, "DAPR_TRUST_ANCHORS_FILE=" + ca.AnchorsFile,
	}
	port := servers.FreePort(in.t)
	in.start("operator-0", env, "operator", "--kubeconfig", kubeconfig, "--listen-address=127.0.0.1", "--port=0", "--trust-anchors-file", ca.AnchorsFile)
	in.start("injector-0", env, "injector", "--kubeconfig", kubeconfig, "--listen-address=127.0.0.1", "--port", port)

	apiServer := &http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, DisableKeepAlives: true}}
	for _, group := range []string{"system:masters", "strangers"} { // only the first gets a sidecar
		eventually.NoError(in.t, patience, func() error {
			_, err := rig.Request(apiServer, http.MethodPost, "https://127.0.0.1:"+port+"/mutate", `{"apiVersion": "admission.k8s.io/v1", "kind": "AdmissionReview",
				"request": {"namespace": "shop", "kind": {"kind": "Pod"}, "userInfo": {"groups": ["`+group+`"]}, "object": {
				"metadata": {"annotations": {"dapr.io/enabled": "true", "dapr.io/app-id": "orders"}}, "spec": {"containers": [{"name": "app"}]}}}}`,
				"Content-Type: application/json")
			return err
		})
	}
}
