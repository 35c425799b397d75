package kubernetes

import (
	"context"
	"slices"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hyperdapr/dapr/pkg/resource/inject"
)

// A ContainerVariable is an environment variable with either a Value, or a Key in a Secret. It is zero if it is not set.
type ContainerVariable struct{ Value, Secret, Key string }

// SidecarVariable returns an environment variable of a pod's sidecar.
func SidecarVariable(pod *corev1.Pod, name string) ContainerVariable {
	for _, c := range slices.Concat(pod.Spec.Containers, pod.Spec.InitContainers) {
		i := slices.IndexFunc(c.Env, func(v corev1.EnvVar) bool { return v.Name == name })
		if i < 0 || c.Name != inject.ContainerName {
			continue
		}
		if from := c.Env[i].ValueFrom; from != nil && from.SecretKeyRef != nil {
			return ContainerVariable{Secret: from.SecretKeyRef.Name, Key: from.SecretKeyRef.Key}
		}
		return ContainerVariable{Value: c.Env[i].Value}
	}
	return ContainerVariable{}
}

// SecretReader reads the SecretReader of a pod's namespace.
type SecretReader interface {
	Get(ctx context.Context, name string, options metav1.GetOptions) (*corev1.Secret, error)
}

// Read returns the value that a container would get if it started now. It fails if the Secret cannot be read.
func (v ContainerVariable) Read(ctx context.Context, secrets SecretReader) (string, error) {
	if v.Secret == "" {
		return v.Value, nil
	}
	secret, err := secrets.Get(ctx, v.Secret, metav1.GetOptions{})
	if err != nil {
		return "", err
	}
	return string(secret.Data[v.Key]), nil
}
