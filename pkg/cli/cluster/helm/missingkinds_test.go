package helm

import (
	"testing"

	"github.com/stretchr/testify/require"
	kubefake "helm.sh/helm/v4/pkg/kube/fake"
	"k8s.io/apimachinery/pkg/api/meta"
	apischema "k8s.io/apimachinery/pkg/runtime/schema"
	utilerrors "k8s.io/apimachinery/pkg/util/errors"
)

func TestAMissingCRDNamesItsValue(t *testing.T) {
	missing := func(kind string) error {
		return &meta.NoKindMatchError{GroupKind: apischema.GroupKind{Group: "monitoring.coreos.com", Kind: kind}, SearchedVersions: []string{"v1"}}
	}
	cluster := &kubefake.FailingKubeClient{}
	installed := over(t, cluster)
	_, err := installed.Install(t.Context(), request(t, "1.0.0"))
	require.NoError(t, err)

	cluster.BuildError = utilerrors.NewAggregate([]error{missing("PodMonitor"), missing("PrometheusRule")})
	monitored := request(t, "1.0.0", "podMonitor.enabled=true", "alerts.enabled=true")
	const want = `values:
  alerts.enabled: the cluster has no CRD for PrometheusRule in monitoring.coreos.com/v1; install the Prometheus Operator first, or set alerts.enabled=false
  podMonitor.enabled: the cluster has no CRD for PodMonitor in monitoring.coreos.com/v1; install the Prometheus Operator first, or set podMonitor.enabled=false`
	_, err = installed.PlanUpgrade(t.Context(), monitored)
	require.EqualError(t, err, want)
	_, err = over(t, cluster).Install(t.Context(), monitored)
	require.EqualError(t, err, want)
}
