package plan

import (
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
)

// Gateway has the fields of a Gateway of the Gateway API that decide which routes it admits.
type Gateway struct {
	Metadata metav1.ObjectMeta `json:"metadata"`
	Spec     struct {
		Listeners []listener `json:"listeners"`
	} `json:"spec"`
}

type listener struct {
	Protocol      string `json:"protocol"`
	Hostname      string `json:"hostname"`
	AllowedRoutes struct {
		Kinds      []metav1.GroupKind `json:"kinds"`
		Namespaces struct {
			From     string                `json:"from"`
			Selector *metav1.LabelSelector `json:"selector"`
		} `json:"namespaces"`
	} `json:"allowedRoutes"`
}

// name returns NAMESPACE/NAME.
func (g Gateway) name() string { return g.Metadata.Namespace + "/" + g.Metadata.Name }

func (p *planner) gateway(name string) (_ Gateway, isKnown bool) {
	all := p.Cluster.Entrances.Gateways.Items
	i := slices.IndexFunc(all, func(g Gateway) bool { return g.name() == name })
	if i < 0 {
		return Gateway{}, false
	}
	return all[i], true
}

// admittingGateways returns the names of the Gateways that admit all host names of the project.
func (p *planner) admittingGateways() (names []string) {
	for _, g := range p.Cluster.Entrances.Gateways.Items {
		isRejected := func(id string) bool { return len(p.protocolsFor(g, p.Values.Apps[id].Host)) == 0 }
		if !slices.ContainsFunc(p.hostedApps(), isRejected) {
			names = append(names, g.name())
		}
	}
	return names
}

func (p *planner) checkGateway() {
	name := p.Values.Ingress.Gateway
	_, isKnown := p.gateway(name)
	admitting := p.admittingGateways()
	switch {
	case slices.Contains(admitting, name):
	case isKnown:
		p.refuse("ingress.gateway: %s has no HTTP or HTTPS listener that admits the namespace %s with the project's host names: change its hostname or allowedRoutes", name, p.Namespace)
	case !p.Cluster.Entrances.Gateways.IsPartial:
		p.refuse("ingress.gateway: the cluster has no Gateway %s (of its Gateways, %s would admit the project)", name, listOrNone(admitting))
	}
}

// protocolsFor returns those of the listeners that admit an HTTPRoute of the project for a host name.
func (p *planner) protocolsFor(g Gateway, host string) (protocols []string) {
	for _, l := range g.Spec.Listeners {
		if l.servesHTTP() && l.matches(host) && p.admitsNamespace(g, l) {
			protocols = append(protocols, l.Protocol)
		}
	}
	return protocols
}

func (l listener) servesHTTP() bool {
	kinds := l.AllowedRoutes.Kinds
	admitsKind := len(kinds) == 0 || slices.ContainsFunc(kinds, func(k metav1.GroupKind) bool { return k.Kind == "HTTPRoute" })
	speaksHTTP := l.Protocol == "HTTP" || l.Protocol == "HTTPS"
	return admitsKind && speaksHTTP
}

// matches lets a wildcard stand for one label or more, as the Gateway API does.
func (l listener) matches(host string) bool {
	suffix, isWildcard := strings.CutPrefix(l.Hostname, "*")
	matchesWildcard := isWildcard && strings.HasSuffix(host, suffix)
	return l.Hostname == "" || l.Hostname == host || matchesWildcard
}

func (p *planner) admitsNamespace(g Gateway, l listener) bool {
	switch allowed := l.AllowedRoutes.Namespaces; allowed.From {
	case "All":
		return true
	case "Selector":
		return p.selectsNamespace(allowed.Selector)
	default:
		return g.Metadata.Namespace == p.Namespace
	}
}

// selectsNamespace reports whether a selector matches the project's namespace, which need not exist yet. Nil matches none.
func (p *planner) selectsNamespace(selector *metav1.LabelSelector) bool {
	set := labels.Set{corev1.LabelMetadataName: p.Namespace}
	maps.Copy(set, p.Cluster.NamespaceLabels)
	parsed, err := metav1.LabelSelectorAsSelector(selector)
	return err == nil && parsed.Matches(set)
}
