package plan

import (
	"cmp"
	"maps"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/hyperdapr/dapr/pkg/cli/deploy/projectchart"
)

// Monitoring has the facts about the Prometheus Operator.
type Monitoring struct {
	// HasOperator says that the cluster has the kinds PrometheusRule and PodMonitor, and IsForbidden that the user may
	// not create them.
	HasOperator, IsForbidden bool
	Servers                  Listing[Prometheus]
	// ScrapesSidecars says that the control plane's PodMonitor covers the project's namespace.
	ScrapesSidecars bool
}

// Prometheus has the fields of the operator's kind Prometheus that decide which objects it loads.
type Prometheus struct {
	Metadata metav1.ObjectMeta `json:"metadata"`
	Spec     struct {
		RuleSelector          *metav1.LabelSelector `json:"ruleSelector"`
		RuleNamespaceSelector *metav1.LabelSelector `json:"ruleNamespaceSelector"`
		PodMonitorSelector    *metav1.LabelSelector `json:"podMonitorSelector"`
	} `json:"spec"`
}

// planAlerts completes the value alerts. What a user may not see stays as in the last deployment.
func (p *planner) planAlerts() {
	alerts := &p.Values.Alerts
	if alerts.Enabled != nil && !*alerts.Enabled {
		return
	}
	m := p.Cluster.Monitoring
	last := p.Cluster.LastValues.Alerts
	switch {
	case alerts.Kind == projectchart.RulesForOperator && !m.HasOperator:
		p.refuse("alerts.kind: the cluster has no Prometheus Operator: install it first, or remove this value")
		return
	case alerts.Kind != "":
	case m.HasOperator && !m.IsForbidden:
		alerts.Kind = projectchart.RulesForOperator
	case m.HasOperator && last.Kind == projectchart.RulesForOperator:
		p.refuse("the project has a PrometheusRule and a PodMonitor, which you may not change: ask the cluster's administrator for the permissions")
		return
	case m.HasOperator:
		p.warn("You may not create a PrometheusRule and a PodMonitor, so the alerts are only in the ConfigMap %s-alerts. Ask for the permissions, or set alerts.kind=ConfigMap", p.Project.Name)
	}
	alerts.Kind = cmp.Or(alerts.Kind, projectchart.RulesAsFile)
	if alerts.Kind != projectchart.RulesForOperator {
		return
	}
	// With a second PodMonitor, every sum would count the sidecars twice.
	if p.Overrides.Given.Alerts.PodMonitor == nil {
		hadNone := last.PodMonitor != nil && !*last.PodMonitor && !slices.Contains(p.Cluster.LastValues.Overrides, "alerts.podMonitor")
		staysWithout := m.Servers.IsPartial && hadNone
		alerts.PodMonitor = new(!m.ScrapesSidecars && !staysWithout)
	}
	if len(alerts.Labels) == 0 {
		alerts.Labels = p.chooseAlertLabels()
	}
	p.warnOfUnloadedRules()
}

// chooseAlertLabels returns the labels that a Prometheus asks for. That of kube-prometheus-stack loads only the objects
// whose label release is the name of its Helm release.
func (p *planner) chooseAlertLabels() projectchart.Texts {
	servers := p.Cluster.Monitoring.Servers
	if servers.IsPartial {
		return p.Cluster.LastValues.Alerts.Labels
	}
	candidates := p.watchingServers()
	if len(candidates) != 1 {
		return nil
	}
	chosen := projectchart.Texts{}
	for _, selector := range []*metav1.LabelSelector{candidates[0].Spec.RuleSelector, candidates[0].Spec.PodMonitorSelector} {
		if selector != nil {
			maps.Copy(chosen, selector.MatchLabels)
		}
	}
	return chosen
}

// watchingServers returns those that look for rules in the project's namespace. Without a selector, one looks only into its own.
func (p *planner) watchingServers() []Prometheus {
	return slices.DeleteFunc(slices.Clone(p.Cluster.Monitoring.Servers.Items), func(s Prometheus) bool {
		if s.Spec.RuleNamespaceSelector == nil {
			return s.Metadata.Namespace != p.Namespace
		}
		return !p.selectsNamespace(s.Spec.RuleNamespaceSelector)
	})
}

func (p *planner) warnOfUnloadedRules() {
	given := labels.Set(p.Values.Alerts.Labels)
	servers := p.Cluster.Monitoring.Servers
	loads := func(s Prometheus) bool {
		selector, err := metav1.LabelSelectorAsSelector(s.Spec.RuleSelector)
		return err == nil && selector.Matches(given)
	}
	switch {
	case servers.IsPartial && len(given) == 0:
		p.warn("You may not see which labels your Prometheus asks for, so it may ignore the project's alerts. For kube-prometheus-stack, set alerts.labels.release to the name of its release")
	case !servers.IsPartial && !slices.ContainsFunc(p.watchingServers(), loads):
		p.warn("No Prometheus of the cluster selects the project's alerts. Set alerts.labels to match its ruleSelector, and check its ruleNamespaceSelector")
	}
}
