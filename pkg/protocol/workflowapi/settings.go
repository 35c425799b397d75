package workflowapi

// SettingsPath is the route that returns Settings.
const SettingsPath = "/v1.0-alpha1/workflow-settings"

// Settings says which of the settings for workflows that Dapr lacks are in force.
type Settings struct {
	// ActivityTimeouts says that some activity has a time limit.
	ActivityTimeouts bool `json:"activityTimeouts,omitempty"`
	// MaxRunning says that some workflow has a limit on its running instances.
	MaxRunning bool `json:"maxRunning,omitempty"`
	// LifecyclePubSub and LifecycleTopic get the lifecycle events. They are empty if there are none.
	LifecyclePubSub string `json:"lifecyclePubsub,omitempty"`
	LifecycleTopic  string `json:"lifecycleTopic,omitempty"`
	// ActivityRetries and OnFailure say that the settings with these names have entries.
	ActivityRetries bool `json:"activityRetries,omitempty"`
	OnFailure       bool `json:"onFailure,omitempty"`
	// Extensions has a line for each feature that Dapr lacks in the app's Configuration, components and MCP servers. It
	// is no list, so that the type stays comparable.
	Extensions string `json:"extensions,omitempty"`
}
