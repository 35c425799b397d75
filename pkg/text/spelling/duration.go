// Package spelling rewrites what users write for readers that know only one form. Flags, the drivers of the component
// library and older sidecars know only Go's durations, so 1d becomes 24h0m0s. Existing manifests and tools write long
// flags with one dash too, so -app-id becomes --app-id.
package spelling

import (
	"regexp"
	"time"

	"github.com/hyperdapr/dapr/pkg/text/schedule"
)

// GoDuration returns a duration in Go's spelling. It returns a text unchanged that has this spelling, or is no duration.
func GoDuration(text string) string {
	if _, err := time.ParseDuration(text); err == nil {
		return text
	}
	d, err := schedule.ParseDuration(text)
	if err != nil {
		return text
	}
	return d.String()
}

// settingName matches the names that drivers give their durations. They do not declare the types of their settings.
var settingName = regexp.MustCompile(`(?i)(timeout|interval|ttl|wait|delay|duration|backoff|period|lifetime|time|connage|maxage|frequency|heartbeat|deadline)$`)

// RewriteDurations applies GoDuration to those settings of a component that are durations.
func RewriteDurations(settings map[string]string) {
	for name, value := range settings {
		if settingName.MatchString(name) {
			settings[name] = GoDuration(value)
		}
	}
}
