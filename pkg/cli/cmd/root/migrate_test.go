package root

import (
	"io"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/discovery"
	clientset "k8s.io/client-go/kubernetes"
	"k8s.io/client-go/kubernetes/fake"
	"k8s.io/client-go/rest"

	"github.com/hyperdapr/dapr/pkg/cli/cluster/installation"
)

// withVersion adds the route that a fake cluster lacks.
type withVersion struct {
	clientset.Interface
	discovery discovery.DiscoveryInterfaces
}

func (c withVersion) Discovery() discovery.DiscoveryInterfaces { return c.discovery }

func TestTheWayBackChecksResources(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, `{"gitVersion":"v1.34.0"}`) }))
	t.Cleanup(server.Close)
	undo := func(flag string, typed []runtime.Object, resources ...runtime.Object) (out, errOut string, code int) {
		p := newPerson(t)
		p.cluster = fakeCluster(nil, resources)
		p.cluster.Clientset = withVersion{fake.NewClientset(typed...), discovery.NewDiscoveryClientForConfigOrDie(&rest.Config{Host: server.URL})}
		return p.run("migrate", "-k", "--undo", flag)
	}
	subscription := object("Subscription", "shop", "orders", map[string]any{
		"spec": map[string]any{"routes": map[string]any{"rules": []any{map[string]any{"startWorkflow": map[string]any{"name": "order"}}}}},
	})
	subscription.SetAPIVersion("dapr.io/v2alpha1")
	config := object("Configuration", "shop", "limits", map[string]any{"spec": map[string]any{"workflow": map[string]any{"activityTimeout": "5m"}}})
	store := object("Component", "shop", "store", map[string]any{
		"spec": map[string]any{"type": "state.redis", "metadata": []any{map[string]any{"name": "encryptActorState", "value": "true"}}},
	})
	unfinished := []runtime.Object{&corev1.ConfigMap{
		ObjectMeta: metav1.ObjectMeta{Namespace: "dapr-system", Name: installation.MigrationRecord, Labels: installation.MigrationRecordLabels()},
		Data:       map[string]string{"migration.json": `{"version":1,"done":"install"}`},
	}}
	for _, c := range []struct {
		state []runtime.Object
		flag  string
		want  string
	}{
		{unfinished, "--dry-run", "Dapr lacks these"},
		{unfinished, "--yes", "has taken over"}, // it goes on to its first change, which fails for a record without a resourceVersion
		{nil, "--dry-run", "delayed events and jobs were not checked: no control plane runs in"},
	} {
		out, errOut, code := undo(c.flag, c.state, subscription, config, store)
		require.Equal(t, 1, code, errOut)
		require.Contains(t, errOut, c.want)
		require.Contains(t, out+errOut, "Subscription shop/orders: Dapr has no startWorkflow")
		require.Contains(t, out+errOut, "Configuration shop/limits: Dapr has no spec.workflow.activityTimeout")
		require.Contains(t, out+errOut, "Component shop/store: Dapr has no encryptActorState")
	}

	out, errOut, code := undo("--dry-run", unfinished)
	require.Zero(t, code, errOut)
	require.Contains(t, out, "Found nothing that Dapr lacks")
}
