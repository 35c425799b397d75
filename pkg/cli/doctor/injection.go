package doctor

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	admissionv1 "k8s.io/api/admissionregistration/v1"
	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/hyperdapr/dapr/pkg/text/quantity"
)

// injector is the name of the injector's Deployment, Service and webhook configuration.
const injector = "dapr-sidecar-injector"

// webhookOf returns the injector's webhook configuration, or nil if there is none.
func (s *snapshot) webhookOf(ctx context.Context) (*admissionv1.MutatingWebhookConfiguration, error) {
	config, err := s.Client.Clientset.AdmissionregistrationV1().MutatingWebhookConfigurations().Get(ctx, injector, metav1.GetOptions{})
	if apierrors.IsNotFound(err) {
		return nil, nil //nolint:nilnil // checkWebhook reports it
	}
	if err != nil {
		return nil, fmt.Errorf("read the MutatingWebhookConfiguration %s: %w", injector, err)
	}
	return config, nil
}

// checkWebhook checks that the API server can reach the injector and trusts it.
func checkWebhook(ctx context.Context, s *snapshot) ([]Finding, error) {
	config, err := s.webhookOf(ctx)
	if err != nil {
		return nil, err
	}
	if config == nil || len(config.Webhooks) == 0 {
		return []Finding{problem("there is no MutatingWebhookConfiguration %s with a webhook", injector).
			WithEffect("no pod gets a sidecar").WithFix("%s", s.reinstall())}, nil
	}
	var found []Finding
	for i := range config.Webhooks {
		found = append(found, s.trusted(ctx, config.Webhooks[i].ClientConfig.CABundle)...)
	}
	service := config.Webhooks[0].ClientConfig.Service
	if service == nil {
		return append(found, info("the injector is called at a URL, not at a Service of the cluster").WithFix("nothing, if that is meant")), nil
	}
	n, err := s.endpoints(ctx, service.Namespace, service.Name)
	switch {
	case err != nil:
		return found, err
	case n == 0:
		found = append(found, problem("the Service %s in the namespace %s has no ready endpoint", service.Name, service.Namespace).
			WithEffect(consequence(config.Webhooks[0])).WithFix("kubectl rollout restart deployment/%s -n %s; kubectl get pods -n %s -l app=%s", injector, service.Namespace, service.Namespace, injector))
	default:
		found = append(found, okay("the injector has %s; while it has none, %s", quantity.Count(n, "ready endpoint"), consequence(config.Webhooks[0])))
	}
	return found, nil
}

// consequence describes what happens while the injector cannot be reached.
func consequence(w admissionv1.MutatingWebhook) string {
	if w.FailurePolicy == nil || *w.FailurePolicy == admissionv1.Fail {
		return "no pod can be created (failurePolicy Fail)"
	}
	return "pods start without their sidecar (failurePolicy Ignore)"
}

// trusted checks that the API server has the right root certificates for the injector.
func (s *snapshot) trusted(ctx context.Context, bundle []byte) []Finding {
	restart := fmt.Sprintf("kubectl rollout restart deployment/%s -n %s", injector, s.namespace)
	if len(bundle) == 0 {
		return []Finding{problem("the webhook configuration %s has no caBundle", injector).
			WithEffect("the API server does not trust the injector. A running injector sets it within seconds").WithFix("%s", restart)}
	}
	roots := s.roots(ctx)
	if roots == nil {
		return nil
	}
	switch same, some := compareRoots(bundle, roots); {
	case same:
		return []Finding{okay("the webhook configuration has the root certificates of the trust bundle")}
	case some:
		return []Finding{warn("the caBundle of the webhook configuration %s and the trust bundle differ in some root certificates", injector).
			WithEffect("that is normal for 10 minutes after a renewal or a restore").WithFix("if it lasts: %s", restart)}
	}
	return []Finding{problem("the caBundle of the webhook configuration %s has none of the root certificates of the trust bundle", injector).
		WithEffect("the API server does not trust the injector").WithFix("%s", restart)}
}

// endpoints counts the ready endpoints of a Service.
func (s *snapshot) endpoints(ctx context.Context, namespace, service string) (int, error) {
	slices, err := s.Client.Clientset.DiscoveryV1().EndpointSlices(namespace).List(ctx, metav1.ListOptions{
		LabelSelector: discoveryv1.LabelServiceName + "=" + service,
	})
	if err != nil {
		return 0, fmt.Errorf("list the endpoints of the Service %s: %w", service, err)
	}
	n := 0
	for i := range slices.Items {
		for _, e := range slices.Items[i].Endpoints {
			if e.Conditions.Ready == nil || *e.Conditions.Ready {
				n += len(e.Addresses)
			}
		}
	}
	return n, nil
}

// checkInjection checks, with a dry run, that a new pod gets a sidecar.
func checkInjection(ctx context.Context, s *snapshot) ([]Finding, error) {
	config, err := s.webhookOf(ctx)
	if err != nil || config == nil || len(config.Webhooks) == 0 {
		return nil, err // checkWebhook reports it
	}
	namespace, err := s.injected(ctx, config.Webhooks[0].NamespaceSelector)
	if err != nil {
		return nil, err
	}
	if namespace == "" {
		return []Finding{warn("the webhook's namespaceSelector matches no namespace").WithEffect("no pod gets a sidecar").
			WithFix("label a namespace as the selector requires: kubectl get mutatingwebhookconfiguration %s -o yaml", injector)}, nil
	}
	return s.tryInjection(ctx, namespace)
}

func (s *snapshot) tryInjection(ctx context.Context, namespace string) ([]Finding, error) {
	i, err := s.Client.TryInjection(ctx, namespace)
	switch {
	case forbidden(err):
		return nil, err
	case err != nil:
		return []Finding{problem("a pod that requests a sidecar cannot be created in the namespace %s: %v", namespace, err).
			WithEffect("apps cannot start either").WithFix("fix the cause; the injector's log may say more: kubectl logs -n %s -l app=%s", s.namespace, injector)}, nil
	case i.Injected:
		return []Finding{okay("a pod that requests a sidecar would get one in the namespace %s (%s)", namespace, i.Image)}, nil
	case i.UserIgnored:
		return []Finding{okay("the injector responds; it adds sidecars to pods of Deployments and other workloads, but not to pods that you create yourself")}, nil
	case s.only != "":
		return []Finding{problem("a pod that requests a sidecar would get none in the namespace %s", namespace).
			WithEffect("the injector is not installed, does not respond, or leaves this namespace out").WithFix(askAdministrator)}, nil
	}
	return []Finding{problem("a pod that requests a sidecar would get none in the namespace %s", namespace).
		WithEffect("the API server does not reach the injector, or does not trust it").
		WithFix("kubectl rollout restart deployment/%s -n %s; where the API server is outside of the cluster's network, let it reach the injector's port 4000", injector, s.namespace)}, nil
}

// injected returns a namespace that the webhook applies to, preferably the one whose apps are checked, or else "default".
func (s *snapshot) injected(ctx context.Context, selector *metav1.LabelSelector) (string, error) {
	usual := cmp.Or(s.apps, corev1.NamespaceDefault)
	if usual == metav1.NamespaceSystem { // the injector leaves it out
		usual = corev1.NamespaceDefault
	}
	if selector == nil || len(selector.MatchLabels)+len(selector.MatchExpressions) == 0 {
		if s.namespace == usual { // the webhook's matchConditions exclude the control plane's namespace
			return corev1.NamespaceNodeLease, nil
		}
		return usual, nil
	}
	matches, err := metav1.LabelSelectorAsSelector(selector)
	if err != nil {
		return "", err
	}
	all, err := s.Client.Clientset.CoreV1().Namespaces().List(ctx, metav1.ListOptions{})
	if err != nil {
		return "", fmt.Errorf("list namespaces: %w", err)
	}
	var names []string
	for i := range all.Items {
		if matches.Matches(labels.Set(all.Items[i].Labels)) {
			names = append(names, all.Items[i].Name)
		}
	}
	switch {
	case len(names) == 0:
		return "", nil
	case slices.Contains(names, usual):
		return usual, nil
	}
	return names[0], nil
}
