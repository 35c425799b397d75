package migration

import (
	"testing"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes/fake"
)

func TestReferencesToMissingSecrets(t *testing.T) {
	cluster := fake.NewClientset(&corev1.Secret{ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: "redis"}, Data: map[string][]byte{"host": nil}})
	resources := checkResources(objects(t, component("state.redis", `{name: redisHost, secretKeyRef: {name: redis, key: host}},
  {name: redisPassword, secretKeyRef: {name: login}}, {name: redisUsername, secretKeyRef: {name: redis, key: user}},
  {name: primaryEncryptionKey, secretKeyRef: {name: key}}`)), new(Findings))
	var f Findings
	checkSecrets(t.Context(), cluster, resources, []App{{Namespace: "other", ID: "a"}}, &f)
	require.Zero(t, f, "no app loads the component")

	checkSecrets(t.Context(), cluster, resources, []App{{Namespace: "shop", ID: "a"}}, &f)
	require.Len(t, f.Warnings, 1)
	require.Contains(t, f.Warnings[0], `redisPassword refers to the Secret "login", which does not exist, so the component connects without a password`)
	require.Len(t, f.Problems, 2)
	require.Contains(t, f.Problems[0], `redisUsername refers to the Secret "redis", which has no key "user"`)
	require.Contains(t, f.Problems[1], `primaryEncryptionKey refers to the Secret "key", which does not exist, so the component would stay closed`)
}
