// Package netpolicy evaluates NetworkPolicies as Kubernetes specifies, because the test cluster does not enforce them.
package netpolicy

import (
	"net/netip"
	"slices"
	"testing"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
)

// Allows reports whether the ingress rules let a pod connect to a TCP port of another. A namespace has only the label
// with its name. Ranges of ports and the exceptions of an ipBlock are not evaluated.
func Allows(t *testing.T, policies []networkingv1.NetworkPolicy, from, to *corev1.Pod, port int32) bool {
	t.Helper()
	isolated := false
	for _, policy := range policies {
		applies := policy.Namespace == to.Namespace && slices.Contains(policy.Spec.PolicyTypes, networkingv1.PolicyTypeIngress)
		if !applies || !selects(t, &policy.Spec.PodSelector, to.Labels) {
			continue
		}
		isolated = true
		for _, rule := range policy.Spec.Ingress {
			hasPort := slices.ContainsFunc(rule.Ports, func(p networkingv1.NetworkPolicyPort) bool { return isPort(p, to, port) })
			hasPeer := slices.ContainsFunc(rule.From, func(p networkingv1.NetworkPolicyPeer) bool { return isPeer(t, p, policy.Namespace, from) })
			if (hasPort || len(rule.Ports) == 0) && (hasPeer || len(rule.From) == 0) {
				return true
			}
		}
	}
	return !isolated
}

func isPort(p networkingv1.NetworkPolicyPort, pod *corev1.Pod, port int32) bool {
	if p.Protocol != nil && *p.Protocol != corev1.ProtocolTCP {
		return false
	}
	if p.Port == nil || p.Port.IntVal == port {
		return true
	}
	return p.Port.StrVal != "" && slices.ContainsFunc(pod.Spec.Containers, func(c corev1.Container) bool {
		return slices.ContainsFunc(c.Ports, func(named corev1.ContainerPort) bool {
			return named.Name == p.Port.StrVal && named.ContainerPort == port
		})
	})
}

func isPeer(t *testing.T, p networkingv1.NetworkPolicyPeer, namespace string, pod *corev1.Pod) bool {
	t.Helper()
	if p.IPBlock != nil {
		address, err := netip.ParseAddr(pod.Status.PodIP)
		return err == nil && netip.MustParsePrefix(p.IPBlock.CIDR).Contains(address)
	}
	inNamespace := pod.Namespace == namespace
	if p.NamespaceSelector != nil {
		inNamespace = selects(t, p.NamespaceSelector, map[string]string{corev1.LabelMetadataName: pod.Namespace})
	}
	return inNamespace && (p.PodSelector == nil || selects(t, p.PodSelector, pod.Labels))
}

func selects(t *testing.T, selector *metav1.LabelSelector, have map[string]string) bool {
	t.Helper()
	parsed, err := metav1.LabelSelectorAsSelector(selector)
	if err != nil {
		t.Fatal(err)
	}
	return parsed.Matches(labels.Set(have))
}
