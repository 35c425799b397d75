package instances

import "reflect"

// Settings says where a sidecar reads its resources and its Configuration, and what it has made of them at its last
// reload. It is empty for a sidecar of an earlier release.
type Settings struct {
	// Folders have the resources, and Configurations are files. All paths are absolute.
	Folders        []string `json:"folders,omitempty"`
	Configurations []string `json:"configurations,omitempty"`
	// Errors say why documents are not in use, or only in an older version. Warnings are about all other mistakes.
	Errors   []string `json:"errors,omitempty"`
	Warnings []string `json:"warnings,omitempty"`
	// Replaced says which files have won over the default components.
	Replaced []string `json:"replaced,omitempty"`
	// Off has the defaults that the app does not have, each with the reason and the way to get it back.
	Off map[Default]string `json:"off,omitempty"`
}

// Default is something that an app has if it uses the files of "dapr init".
type Default string

// The defaults.
const (
	DefaultTraces     Default = "traces"
	DefaultMetrics    Default = "metrics"
	DefaultHotReload  Default = "hotReload"
	DefaultState      Default = "state"
	DefaultActorState Default = "actorState"
	DefaultPubSub     Default = "pubsub"
)

// DefaultComponent returns the Default that stands for one component in the default directory.
func DefaultComponent(name string) Default { return Default("component " + name) }

// WhyNo says why the app lacks the first of the defaults that it lacks, and how to get it back, as a sentence. It returns "" if the
// app has them all.
func (i Instance) WhyNo(defaults ...Default) string {
	for _, what := range defaults {
		if reason := i.Settings.Off[what]; reason != "" {
			return "App " + i.AppID + ": " + reason
		}
	}
	return ""
}

// SetSettings replaces the settings.
func (r *Registration) SetSettings(s Settings) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if reflect.DeepEqual(r.inst.Settings, s) {
		return nil
	}
	r.inst.Settings = s
	return r.write()
}
