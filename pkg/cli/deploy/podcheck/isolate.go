package podcheck

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net/netip"
	"regexp"
	"slices"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubernetes"
	"github.com/hyperdapr/dapr/pkg/protocol/podapi"
)

const (
	// isolatedLabel selects the pods of checks for the NetworkPolicy policyName.
	isolatedLabel = "deploy.dapr.io/check"
	policyName    = "dapr-check"
	placeholder   = "placeholder"
	// nowhere is reserved for documentation, so nothing responds there.
	nowhere = "192.0.2.1"
)

// isolate keeps the code in a pod of podOf from changing anything outside it, as by a migration at its start. Many
// clusters ignore a NetworkPolicy, so the pod also lacks credentials, resolves no name, and is told no address.
func isolate(pod *corev1.Pod, read func(name string) (map[string][]byte, error)) error {
	pod.Labels = map[string]string{isolatedLabel: "true"}
	pod.Spec.DNSPolicy = corev1.DNSNone
	pod.Spec.DNSConfig = &corev1.PodDNSConfig{Nameservers: []string{"127.0.0.1"}}
	pod.Spec.EnableServiceLinks = new(false)
	pod.Spec.ServiceAccountName = "" // A cloud gives its credentials to a service account.
	pod.Spec.AutomountServiceAccountToken = new(false)
	for i := range pod.Spec.Volumes {
		if v := &pod.Spec.Volumes[i]; v.ConfigMap == nil {
			v.VolumeSource = corev1.VolumeSource{EmptyDir: &corev1.EmptyDirVolumeSource{}}
		}
	}
	return isolateContainer(&pod.Spec.Containers[len(pod.Spec.Containers)-1], read)
}

// isolateContainer takes the secrets and the addresses from a container with the user's code.
func isolateContainer(app *corev1.Container, read func(name string) (map[string][]byte, error)) error {
	for i := range app.Command {
		app.Command[i] = withoutAddresses(app.Command[i])
	}
	return replaceVariables(app, read)
}

// replaceVariables gives a container placeholders for the variables that come from Secrets.
func replaceVariables(app *corev1.Container, read func(name string) (map[string][]byte, error)) error {
	var fromSecrets []corev1.EnvVar
	for _, source := range app.EnvFrom {
		if source.SecretRef == nil {
			continue
		}
		data, err := read(source.SecretRef.Name)
		if err != nil {
			return err
		}
		for _, key := range slices.Sorted(maps.Keys(data)) {
			fromSecrets = append(fromSecrets, corev1.EnvVar{Name: source.Prefix + key, Value: placeholderFor(string(data[key]))})
		}
	}
	app.EnvFrom = slices.DeleteFunc(app.EnvFrom, func(source corev1.EnvFromSource) bool { return source.SecretRef != nil })
	for i, variable := range app.Env {
		app.Env[i].Value = withoutAddresses(variable.Value)
		if variable.ValueFrom != nil && variable.ValueFrom.SecretKeyRef != nil {
			app.Env[i] = corev1.EnvVar{Name: variable.Name, Value: placeholder}
		}
	}
	app.Env = append(fromSecrets, app.Env...) // The last variable with a name counts.
	return nil
}

var (
	// harmless matches the values that are switches or sizes. Code parses them, and they open nothing.
	harmless  = regexp.MustCompile(`(?i)^(|true|false|yes|no|on|off|\d{1,5})$`)
	urlScheme = regexp.MustCompile(`^[a-zA-Z][a-zA-Z0-9+.:-]{0,30}://`)
	ipv4      = regexp.MustCompile(`\b\d{1,3}(\.\d{1,3}){3}\b`)
)

// placeholderFor returns a text that code can parse like a secret.
func placeholderFor(secret string) string {
	if harmless.MatchString(secret) {
		return secret
	}
	if scheme := urlScheme.FindString(secret); scheme != "" {
		return scheme + placeholder + ".invalid/" + placeholder
	}
	return placeholder
}

// withoutAddresses replaces the IP addresses of other machines, which code could reach without a name server.
func withoutAddresses(text string) string {
	return ipv4.ReplaceAllStringFunc(text, func(match string) string {
		if address, err := netip.ParseAddr(match); err == nil && address.IsGlobalUnicast() {
			return nowhere
		}
		return match
	})
}

// withPlaceholders returns the JSON files of secret stores with the same keys, and without their values.
func withPlaceholders(files map[string][]byte) map[string][]byte {
	replaced := make(map[string][]byte)
	for name, text := range files {
		var tree any
		if json.Unmarshal(text, &tree) == nil { // Its store could not read another file either.
			replaced[name], _ = json.Marshal(replaceLeaves(tree)) // It was decoded from JSON.
		}
	}
	return replaced
}

func replaceLeaves(tree any) any {
	switch tree := tree.(type) {
	case map[string]any:
		for name, value := range tree {
			tree[name] = replaceLeaves(value)
		}
	case []any:
		for i, value := range tree {
			tree[i] = replaceLeaves(value)
		}
	case string, float64:
		return placeholderFor(fmt.Sprint(tree))
	}
	return tree
}

// closeNetwork denies all traffic of isolated pods, except port forwards. The policy stays, because it must outlast each pod.
func (c Checker) closeNetwork(ctx context.Context) error {
	policy := &networkingv1.NetworkPolicy{
		ObjectMeta: metav1.ObjectMeta{Name: policyName, Labels: map[string]string{podapi.ManagedByLabel: kubernetes.FieldManager}},
		Spec: networkingv1.NetworkPolicySpec{
			PodSelector: metav1.LabelSelector{MatchLabels: map[string]string{isolatedLabel: "true"}},
			PolicyTypes: []networkingv1.PolicyType{networkingv1.PolicyTypeIngress, networkingv1.PolicyTypeEgress},
		},
	}
	_, err := c.Cluster.Clientset.NetworkingV1().NetworkPolicies(c.Namespace).Create(ctx, policy, metav1.CreateOptions{FieldManager: kubernetes.FieldManager})
	if err != nil && !apierrors.IsAlreadyExists(err) {
		return fmt.Errorf("create the NetworkPolicy of the check: %w", err)
	}
	return nil
}

// RemovePolicy deletes the NetworkPolicy that checks leave in a namespace. If that fails, the policy harms nothing.
func RemovePolicy(ctx context.Context, cluster *kubernetes.Client, namespace string) {
	_ = cluster.Clientset.NetworkingV1().NetworkPolicies(namespace).Delete(ctx, policyName, metav1.DeleteOptions{})
}
