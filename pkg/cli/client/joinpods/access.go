package joinpods

import (
	"context"
	"errors"
	"fmt"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	typedcorev1 "k8s.io/client-go/kubernetes/typed/core/v1"

	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubernetes"
	"github.com/hyperdapr/dapr/pkg/cli/machine/join"
)

// The rights that joining needs. The roles admin and edit have them.
var (
	listPods      = kubernetes.Permission{Verb: "list", Resource: "pods"}
	watchPods     = kubernetes.Permission{Verb: "watch", Resource: "pods"}
	getPods       = kubernetes.Permission{Verb: "get", Resource: "pods"}
	forwardPorts  = kubernetes.Permission{Verb: "create", Resource: "pods/portforward"}
	getConfigMaps = kubernetes.Permission{Verb: "get", Resource: "configmaps"}
	getSecrets    = kubernetes.Permission{Verb: "get", Resource: "secrets"}

	getServices    = kubernetes.Permission{Verb: "get", Resource: "services"}
	createServices = kubernetes.Permission{Verb: "create", Resource: "services"}
	deleteServices = kubernetes.Permission{Verb: "delete", Resource: "services"}
	getJobs        = kubernetes.Permission{Verb: "get", Group: "batch", Resource: "jobs"}
	createJobs     = kubernetes.Permission{Verb: "create", Group: "batch", Resource: "jobs"}
	patchJobs      = kubernetes.Permission{Verb: "patch", Group: "batch", Resource: "jobs"}
	deleteJobs     = kubernetes.Permission{Verb: "delete", Group: "batch", Resource: "jobs"}
)

// access is a user's access to one namespace.
type access struct {
	client    *kubernetes.Client
	namespace string
}

func (a access) core() typedcorev1.CoreV1Interface { return a.client.Clientset.CoreV1() }

// require returns a permanent error that names all missing rights.
func (a access) require(ctx context.Context, rights ...kubernetes.Permission) error {
	for i := range rights {
		rights[i].Namespace = a.namespace
	}
	err := a.client.RequirePermissions(ctx, rights)
	if _, missing := errors.AsType[*kubernetes.MissingPermissionsError](err); missing {
		return join.Permanent(err)
	}
	return err
}

// failed explains the error of a request that needs a right. It returns nil for nil.
func (a access) failed(err error, right kubernetes.Permission) error {
	if err == nil {
		return nil
	}
	// Quotas and admission policies refuse with the same status, so the server's text must stay.
	err = fmt.Errorf("%s %s in the namespace %s: %w", right.Verb, right.Resource, a.namespace, err)
	if apierrors.IsForbidden(err) {
		return join.Permanent(fmt.Errorf("%w; ask the namespace's admin", err))
	}
	return err
}

// apiToken returns the token that a pod's sidecar demands, or "". given is the user's own, or "".
func (a access) apiToken(ctx context.Context, pod *corev1.Pod, given string) (string, error) {
	if given != "" {
		return given, nil
	}
	token, err := a.token(ctx, pod, "DAPR_API_TOKEN")
	if apierrors.IsForbidden(err) {
		err = fmt.Errorf("%w, or set DAPR_API_TOKEN", err)
	}
	return token, err
}

// token returns the value of a variable of a pod's sidecar, which may be in a Secret.
func (a access) token(ctx context.Context, pod *corev1.Pod, name string) (string, error) {
	token, err := kubernetes.SidecarVariable(pod, name).Read(ctx, a.core().Secrets(a.namespace))
	if err != nil {
		return "", fmt.Errorf("read %s of the pod %s: %w", name, pod.Name, a.failed(err, getSecrets))
	}
	return token, nil
}
