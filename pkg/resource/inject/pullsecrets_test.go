package inject

import (
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
)

func TestPullSecretsJoinThoseOfThePod(t *testing.T) {
	type secrets = []corev1.LocalObjectReference
	for _, name := range []string{"node", "native", "holder"} {
		for _, tt := range []struct{ own, want secrets }{
			{nil, secrets{{Name: "a"}, {Name: "b"}}},
			{secrets{{Name: "own"}, {Name: "b"}}, secrets{{Name: "own"}, {Name: "b"}, {Name: "a"}}},
		} {
			pod, _ := read(t, "testdata/"+name+".yaml")
			pod.Spec.ImagePullSecrets = tt.own
			given, err := json.Marshal(pod)
			require.NoError(t, err)
			s := settings(name)
			s.ImagePullSecrets = []string{"a", "b"}
			r, err := Pod(pod, s)
			require.NoError(t, err)
			require.Equal(t, tt.want, r.Pod.Spec.ImagePullSecrets, name)
			requireSame(t, apply(t, given, r.Patch), r.Pod)
		}
	}
}
