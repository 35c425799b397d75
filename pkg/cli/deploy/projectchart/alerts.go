package projectchart

// The kinds of the object that has a project's alert rules.
const (
	RulesForOperator = "PrometheusRule"
	RulesAsFile      = "ConfigMap"
)

// Alerts has the values for the project's alert rules, and for the scraping of its sidecars.
type Alerts struct {
	Enabled *bool `json:"enabled,omitempty"`
	// Kind is RulesForOperator or RulesAsFile. With "", the cluster decides.
	Kind       string `json:"kind,omitempty"`
	PodMonitor *bool  `json:"podMonitor,omitempty"`
	Labels     Texts  `json:"labels,omitempty"`
	// Disabled has the names of the alerts to leave out.
	Disabled []string `json:"disabled,omitempty"`
}
