package kubernetes

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/rest"
)

// ID returns the UID of the namespace kube-system, which lasts as long as the cluster. It returns "" if the user may not
// read that namespace. Errors say what prevents the connection.
func (c *Client) ID(ctx context.Context) (string, error) {
	if err := c.logIn(ctx); err != nil {
		return "", err
	}
	ctx, cancel := context.WithTimeout(ctx, reachTimeout)
	defer cancel()
	namespace, err := c.Clientset.CoreV1().Namespaces().Get(ctx, metav1.NamespaceSystem, metav1.GetOptions{})
	switch {
	case apierrors.IsForbidden(err), apierrors.IsNotFound(err): // Some proxies hide what a user may not read.
		return "", nil
	case err != nil:
		return "", c.explain(err)
	}
	return string(namespace.UID), nil
}

// NormalAddress returns the address of an API server in the form that all its spellings share, without a password. It
// returns "" for a text that is no address.
func NormalAddress(server string) string {
	address, _, err := rest.DefaultServerURL(server, "", schema.GroupVersion{}, true)
	if err != nil {
		return ""
	}
	host := strings.ToLower(address.Host)
	if address.Scheme == "https" {
		host = strings.TrimSuffix(host, ":443")
	}
	return address.Scheme + "://" + host + strings.TrimRight(address.EscapedPath(), "/")
}

// ContextAt returns a context whose API server has an address from NormalAddress. Of several, it returns the current
// one, or else the first by name. It reads only the kubeconfig. If that has no context at all, it returns "", which
// leaves it to Connect to use the cluster of this pod or to report the missing file.
func (o Options) ContextAt(address string) (string, error) {
	raw, err := o.loader().RawConfig()
	if err != nil {
		return "", fmt.Errorf("kubeconfig: %w", err)
	}
	if len(raw.Contexts) == 0 {
		return "", nil
	}
	matches := slices.DeleteFunc(slices.Sorted(maps.Keys(raw.Contexts)), func(name string) bool {
		cluster := raw.Clusters[raw.Contexts[name].Cluster]
		return cluster == nil || NormalAddress(cluster.Server) != address
	})
	switch {
	case len(matches) == 0:
		return "", fmt.Errorf("kubeconfig %s has no context for %s", strings.Join(o.files(), ", "), address)
	case slices.Contains(matches, raw.CurrentContext):
		return raw.CurrentContext, nil
	}
	return matches[0], nil
}
