package installer

import (
	"encoding/pem"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hyperdapr/dapr/pkg/cli/cluster/helm"
	"github.com/hyperdapr/dapr/pkg/cli/cluster/installation"
	"github.com/hyperdapr/dapr/pkg/resource/inject"
)

func TestSidecarsWithAnotherRoot(t *testing.T) {
	roots := func(names string) (text string) {
		for name := range strings.FieldsSeq(names) {
			text += string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: []byte(name)}))
		}
		return text
	}
	for name, c := range map[string]struct {
		sidecar, kept, given string
		phase                corev1.PodPhase
		warns                bool
	}{
		"a new authority":         {sidecar: "a", warns: true},
		"one before a renewal":    {sidecar: "b a", kept: "a"},
		"one after a renewal":     {sidecar: "a", kept: "b a"},
		"the same one from flags": {sidecar: "a", given: "a"},
		"another one from flags":  {sidecar: "a", kept: "a", given: "b", warns: true},
		"a pod that has ended":    {sidecar: "a", phase: corev1.PodSucceeded},
		"a sidecar without mTLS":  {},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t)
			kept := remainsIn(installation.DefaultNamespace)
			kept.Data = map[string][]byte{"ca.crt": []byte(roots(c.kept))}
			f.withAPI(kept, &corev1.Pod{
				ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: "cart", Labels: map[string]string{inject.LabelInjected: "true"}},
				Spec:       corev1.PodSpec{InitContainers: []corev1.Container{{Env: []corev1.EnvVar{{Name: "DAPR_TRUST_ANCHORS", Value: roots(c.sidecar)}}}}},
				Status:     corev1.PodStatus{Phase: c.phase},
			})
			v := helm.Values{}
			for _, part := range [][2]string{{"root", "certPEM"}, {"issuer", "certPEM"}, {"issuer", "keyPEM"}} {
				v.Put(roots(c.given), "dapr_sentry", "tls", part[0], part[1])
			}
			require.NoError(t, f.Install(t.Context(), InstallOptions{Namespace: installation.DefaultNamespace, Values: v, Wait: true, Timeout: time.Minute}, f.cluster))
			log := strings.Join(f.cluster.log, "\n")
			require.Equal(t, c.warns, strings.Contains(log, "root certificate of 1 running sidecar, such as that of the pod shop/cart"), log)
		})
	}
}
