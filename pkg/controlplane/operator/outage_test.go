package operator

import (
	"context"
	"net/http"
	"strconv"
	"strings"
	"testing"
	"time"

	operatorv1 "github.com/dapr/dapr/pkg/proto/operator/v1"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"

	"github.com/hyperdapr/dapr/pkg/controlplane/kubeapi/kubeapitest"
	"github.com/hyperdapr/dapr/pkg/controlplane/service/servicetest"
	"github.com/hyperdapr/dapr/pkg/security"
	"github.com/hyperdapr/dapr/pkg/telemetry"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/servers"
)

// newSidecar returns the client of a sidecar of the app shop/orders that has just got its certificate.
func newSidecar(t *testing.T, ca *servicetest.CA, port int) operatorv1.OperatorClient {
	t.Helper()
	inControlPlane := func(appID string) security.ID {
		return security.ID{TrustDomain: "cluster.local", Namespace: "dapr-system", AppID: appID}
	}
	identity, err := security.NewProvider(security.Options{
		ID: security.ID{TrustDomain: "cluster.local", Namespace: "shop", AppID: "orders"}, Sentry: inControlPlane(security.Sentry),
		SentryAddress: ca.Address, Anchors: security.AnchorsFromFile(ca.AnchorsFile), Log: telemetry.Discard(),
	})
	require.NoError(t, err)
	background(t, identity.Run)
	<-identity.Ready()
	conn, err := grpc.NewClient("127.0.0.1:"+strconv.Itoa(port),
		grpc.WithTransportCredentials(identity.ClientCredentials(security.Exactly(inControlPlane(security.Operator)))))
	require.NoError(t, err)
	t.Cleanup(func() { _ = conn.Close() })
	return operatorv1.NewOperatorClient(conn)
}

func TestOperatorOutlastsOutagesOfTheAPIServer(t *testing.T) {
	ca, p := servicetest.StartCA(t), newProcess()
	c := startCluster(t, component(t, "shop", "store", ""), object(t, `{"apiVersion":"dapr.io/v1alpha1","kind":"Configuration",
		"metadata":{"namespace":"dapr-system","name":"daprsystem"},"spec":{"mtls":{"sentryAddress":"`+ca.Address+`"}}}`))
	waitFor := func(read func() string, text string) {
		t.Helper()
		eventually.True(t, func() bool { return strings.Contains(read(), text) }, "the operator reports %q", text)
	}

	const configurationPath = "/apis/dapr.io/v1alpha1/namespaces/dapr-system/configurations/daprsystem"
	c.api.Answer(http.MethodGet, configurationPath, kubeapitest.Refuse(http.StatusServiceUnavailable, "ServiceUnavailable", "it is starting"))
	o := options{
		namespace: "dapr-system", configuration: "daprsystem", anchorsFile: ca.AnchorsFile, address: "127.0.0.1", port: servers.FreePortNumber(t),
		lease: leaseTimes{duration: 2 * time.Second, deadline: time.Second, retry: 50 * time.Millisecond},
	}
	background(t, func(ctx context.Context) error { return run(ctx, p.Process, o, c.api.Config()) })
	waitFor(p.out.String, "waiting for the API server")
	c.api.Answer(http.MethodGet, configurationPath, nil)
	eventually.True(t, func() bool {
		return strings.Contains(p.metrics(), "dapr_operator_leader 1") && len(p.Health.NotReady()) == 0
	}, "it is ready")

	outage := kubeapitest.Refuse(http.StatusGatewayTimeout, "Timeout", "it is slow")
	c.api.Answer(http.MethodGet, leasePath, outage)
	c.api.Answer(http.MethodPut, leasePath, outage)
	waitFor(p.out.String, "acquiring the lease operator.dapr.io failed")
	waitFor(p.metrics, "dapr_operator_leader 0")
	c.api.Add("/apis/apps/v1/namespaces/shop/deployments", deployment(t, `"dapr.io/enabled":"true","dapr.io/app-id":"orders"`))
	require.Empty(t, p.Health.NotReady())
	list, err := newSidecar(t, ca, o.port).ListComponents(t.Context(), &operatorv1.ListComponentsRequest{Namespace: "shop"})
	require.NoError(t, err)
	require.Len(t, list.GetComponents(), 1)
	_, err = c.services.Get(t.Context(), "shop", "orders-dapr")
	require.ErrorContains(t, err, "not found", "only a leader creates Services")

	c.api.Answer(http.MethodGet, leasePath, nil)
	c.api.Answer(http.MethodPut, leasePath, nil)
	waitFor(p.metrics, "dapr_operator_leader 1")
	eventually.NoError(t, patience, func() error {
		_, err := c.services.Get(t.Context(), "shop", "orders-dapr")
		return err
	})
}
