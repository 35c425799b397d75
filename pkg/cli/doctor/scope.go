package doctor

import (
	"context"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hyperdapr/dapr/pkg/cli/client/tenant"
	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubernetes"
	"github.com/hyperdapr/dapr/pkg/resource/inject"
)

// chooseApps sets the namespace whose apps are checked.
func (s *snapshot) chooseApps(ctx context.Context) {
	// DAPR_NAMESPACE often names the control plane's namespace, in which no pod gets a sidecar.
	hasControlPlane := slices.ContainsFunc(s.services, func(service kubernetes.Service) bool { return service.Namespace == s.Namespace })
	if s.only != "" || s.Namespace == "" || hasControlPlane {
		s.apps = s.only
		return
	}
	// A typo must not let a gate pass. A user who may not get namespaces is taken at their word.
	_, err := s.Client.Clientset.CoreV1().Namespaces().Get(ctx, s.Namespace, metav1.GetOptions{})
	s.noSuchNamespace = apierrors.IsNotFound(err)
	if !s.noSuchNamespace {
		s.apps = s.Namespace
	}
}

// scope says whose apps are checked, if the user has named a namespace and may see the whole cluster.
func (s *snapshot) scope() []Finding {
	switch {
	case s.noSuchNamespace:
		return []Finding{warn("there is no namespace %q, so the apps of all namespaces are checked", s.Namespace).
			WithFix("correct --namespace or DAPR_NAMESPACE")}
	case s.apps != "":
		return []Finding{info("only the control plane and the apps of the namespace %s are checked", s.apps).
			WithFix("to check all apps, give -k without --namespace and DAPR_NAMESPACE")}
	}
	return nil
}

// namespaces returns those in which the checks list pods and resources. "" stands for all.
func (s *snapshot) namespaces() []string {
	if s.apps == s.only || s.apps == s.namespace {
		return []string{s.apps}
	}
	return []string{s.apps, s.namespace}
}

// readPods reads the pods of the control plane, and those of the apps that are checked.
func (s *snapshot) readPods(ctx context.Context) error {
	for _, namespace := range s.namespaces() {
		if err := s.addPods(ctx, namespace); err != nil {
			return err
		}
	}
	s.pods = slices.DeleteFunc(s.pods, func(pod corev1.Pod) bool {
		isApp := inject.Enabled(pod.Annotations) || inject.HasSidecar(&pod)
		return isApp && s.apps != "" && pod.Namespace != s.apps
	})
	return nil
}

func (s *snapshot) addPods(ctx context.Context, namespace string) error {
	what := "all namespaces"
	if namespace != "" {
		what = "the namespace " + namespace
	}
	options := metav1.ListOptions{Limit: 500}
	for {
		page, err := s.Client.Clientset.CoreV1().Pods(namespace).List(ctx, options)
		if err != nil {
			return tenant.Explain(fmt.Errorf("list the pods of %s: %w", what, err))
		}
		s.pods = append(s.pods, page.Items...)
		if options.Continue = page.Continue; options.Continue == "" {
			return nil
		}
	}
}
