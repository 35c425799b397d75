package kubernetes

import (
	"context"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/hyperdapr/dapr/pkg/resource/inject"
)

// probeApp is the app id of the pod in the dry run.
const probeApp = "doctor-probe"

// Injection is what the cluster does with a pod that asks for a sidecar.
type Injection struct {
	// Injected reports whether the pod gets a sidecar.
	Injected bool
	// UserIgnored reports that the injector responded, but does not inject pods created
	// by this user.
	UserIgnored bool
	// Image is the image of the sidecar.
	Image string
}

// TryInjection asks for a sidecar in a dry run, which creates no pod. An error means
// that the cluster refuses the pod, or that the injector is required and does not
// respond.
func (c *Client) TryInjection(ctx context.Context, namespace string) (Injection, error) {
	no, yes := false, true
	listens := &corev1.Probe{ProbeHandler: corev1.ProbeHandler{TCPSocket: &corev1.TCPSocketAction{Port: intstr.FromInt32(8080)}}}
	pod := &corev1.Pod{
		ObjectMeta: metav1.ObjectMeta{
			GenerateName: probeApp + "-", Namespace: namespace,
			Annotations: map[string]string{inject.Prefix + "enabled": "true", inject.Prefix + "app-id": probeApp},
		},
		// These settings satisfy the restricted pod security profile, and the probes satisfy AKS Automatic.
		Spec: corev1.PodSpec{
			SecurityContext: &corev1.PodSecurityContext{RunAsNonRoot: &yes, SeccompProfile: &corev1.SeccompProfile{Type: corev1.SeccompProfileTypeRuntimeDefault}},
			Containers: []corev1.Container{{Name: "app", Image: "example.invalid/app:1", LivenessProbe: listens, ReadinessProbe: listens, SecurityContext: &corev1.SecurityContext{
				AllowPrivilegeEscalation: &no, Capabilities: &corev1.Capabilities{Drop: []corev1.Capability{"ALL"}},
			}}},
		},
	}
	var made *corev1.Pod
	var i Injection
	ctx = WithWarnings(ctx, func(text string) { i.UserIgnored = i.UserIgnored || strings.Contains(text, inject.NoSidecar) })
	err := c.request(ctx, "create a pod with a sidecar (dry run)", func(ctx context.Context) (err error) {
		made, err = c.Clientset.CoreV1().Pods(namespace).Create(ctx, pod, metav1.CreateOptions{DryRun: []string{metav1.DryRunAll}})
		return err
	})
	if err != nil {
		return Injection{}, err
	}
	if container := sidecar(made); container != nil {
		i.Injected, i.Image = true, container.Image
	}
	return i, nil
}
