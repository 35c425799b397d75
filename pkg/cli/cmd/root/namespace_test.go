package root

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/stretchr/testify/require"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/kubernetes/fake"
	k8stesting "k8s.io/client-go/testing"

	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubernetes"
	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubetest"
	"github.com/hyperdapr/dapr/pkg/cli/cmdutil"
	"github.com/hyperdapr/dapr/pkg/cli/iostreams"
)

func TestCommandsTryTheNamespaceOfTheContext(t *testing.T) {
	p := newPerson(t)
	config := filepath.Join(p.home, "kubeconfig")
	require.NoError(t, os.WriteFile(config, []byte(`{current-context: c, contexts: [{name: c, context: {cluster: c, namespace: team}}],
  clusters: [{name: c, cluster: {server: "`+kubetest.New(t).URL+`"}}]}`), 0o600))
	cluster, err := kubernetes.Connect(kubernetes.Options{Kubeconfig: config, Getenv: func(string) string { return "" }})
	require.NoError(t, err)
	expect := func(namespace string, lines ...string) {
		t.Helper()
		for _, line := range lines {
			streams, _, out, errOut := iostreams.Test()
			f := cmdutil.NewFactory(p.env, streams)
			f.Cluster = func() (*kubernetes.Client, error) { return cluster, nil }
			root := NewCmdRoot(f)
			called, _, err := root.Find(strings.Fields(line))
			require.NoError(t, err)
			called.RunE = func(*cobra.Command, []string) error { return nil }
			require.Zero(t, execute(t.Context(), f, root, strings.Fields(line)), "%s: %s", line, errOut)
			require.Equal(t, namespace, flagText(called, "namespace"), line)
			require.Equal(t, namespace == "team", strings.Contains(errOut.String(), "Using the namespace team"), line)
			require.Empty(t, out.String(), line)
		}
	}

	cluster.Clientset = fake.NewClientset(sleepingApp("team", "shop"), sleepingApp("default", "both"), appPod("team", "both-1", "--app-id", "both"))
	expect("team", "state export -k -a shop --output-file x", "state list -k -a shop", "workflow list -k -a shop", "actor list -k -a shop",
		"topics -k -a shop", "search list -k -a shop", "invoke -k -a shop -m x", "publish -k -i shop -p x -t x", "logs -k shop", "restart -k shop",
		"jobs -k -a shop", "scheduler get -k app/shop/x", "scheduler delete-all -k app/shop")
	expect("default", "state list -k -a both", "state list -k -a nowhere", "state list -k -a shop -n default", "state list -a shop", "workflow list -k")

	set := fake.NewClientset(appPod("team", "shop-1", "--app-id", "shop"))
	cluster.Clientset = set
	expect("team", "workflow list -k", "scheduler list -k", "logs -k dapr.yaml")
	expect("default", "scheduler delete-all -k all", "scheduler delete -k app/removed/x", "stop -k -f dapr.yaml")

	set.PrependReactor("list", "pods", func(a k8stesting.Action) (bool, runtime.Object, error) {
		return a.GetNamespace() == "default", nil, apierrors.NewForbidden(a.GetResource().GroupResource(), "", errors.New("no right"))
	})
	expect("team", "state list -k -a nowhere")
}
