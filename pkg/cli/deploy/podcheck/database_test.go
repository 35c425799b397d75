package podcheck

import (
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/yaml"
)

const podWithDatabase = `
spec:
  initContainers: [{name: create-database, env: [{name: PGHOST, value: real-postgres}]}, {name: daprd}]
  containers:
  - name: app
    env:
    - {name: DATABASE_URL_PASSWORD, valueFrom: {secretKeyRef: {name: real-passwords, key: database-billing}}}
    - {name: DATABASE_URL, value: "postgresql://app_billing:$(DATABASE_URL_PASSWORD)@real-postgres/app_billing"}
`

func TestTheCheckGetsAnEmptyDatabase(t *testing.T) {
	var whole corev1.Pod
	require.NoError(t, yaml.Unmarshal([]byte(podWithDatabase), &whole))
	migration := *whole.Spec.Containers[0].DeepCopy()
	migration.EnvFrom = []corev1.EnvFromSource{{SecretRef: &corev1.SecretEnvSource{LocalObjectReference: corev1.LocalObjectReference{Name: "real-variables"}}}}
	for unsealed, want := range map[bool][]string{false: {"database", "migration-1"}, true: {"database"}} {
		code := Code{Unsealed: unsealed, Database: &Database{Name: "app_billing", Migrations: []corev1.Container{migration}}}
		code.ReadSecret = func(string) (map[string][]byte, error) { return map[string][]byte{"KEY": []byte("real-key")}, nil }
		pod, err := (&launcher{whole: &whole, code: code}).podWith(nil)
		require.NoError(t, err)

		text, err := json.Marshal(pod)
		require.NoError(t, err)
		assert.NotContains(t, string(text), "real-")
		var names []string
		for _, c := range pod.Spec.InitContainers {
			names = append(names, c.Name)
		}
		require.Equal(t, want, names)
		for _, name := range append(names[1:], "app") {
			assert.Contains(t, Container(pod, name).Env, corev1.EnvVar{Name: "DATABASE_URL", Value: "postgresql://app_billing:placeholder@127.0.0.1:5432/app_billing?sslmode=disable"})
		}
	}
}

func TestTheCheckShowsWhyAMigrationHasFailed(t *testing.T) {
	var pod corev1.Pod
	pod.Status.InitContainerStatuses = []corev1.ContainerStatus{
		{Name: "migration-1", State: corev1.ContainerState{Terminated: &corev1.ContainerStateTerminated{ExitCode: 3, Message: "syntax error"}}},
	}
	_, err := (&start{}).look(t.Context(), []corev1.Pod{pod})
	assert.ErrorContains(t, err, "exit code 3 on the empty database of the check:\nsyntax error")
}
