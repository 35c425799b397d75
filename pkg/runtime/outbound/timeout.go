package outbound

import (
	"strconv"
	"strings"
	"time"

	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/resource/catalog"
	"github.com/hyperdapr/dapr/pkg/text/schedule"
)

// componentTimeout is how long a component has for one operation, unless it sets a timeout.
const componentTimeout = 5 * time.Second

var (
	// callTimeouts are the settings that limit a whole operation.
	callTimeouts = []string{"timeout", "timeoutInSeconds", "timeoutInSec", "operationTimeout", "requestTimeout"}
	// stepTimeouts limit one step of an operation. The driver enforces them, so they only extend our limit.
	stepTimeouts = []string{"readTimeout", "writeTimeout", "dialTimeout", "poolTimeout", "busyTimeout", "metadataTimeout", "assetsManagementTimeoutSeconds"}
)

// timeoutOf returns how long one operation of the component may take. 0 means no limit.
func timeoutOf(spec resource.ResolvedComponent) time.Duration {
	if category := spec.Category(); category == "bindings" || category == "conversation" {
		return 0 // a report or a model's response can take any time
	}
	for _, name := range callTimeouts {
		if own := durationOf(spec, name); own > 0 {
			return own
		}
	}
	timeout := componentTimeout
	for _, name := range stepTimeouts {
		timeout = max(timeout, durationOf(spec, name))
	}
	return timeout
}

// durationOf returns the value of a setting that the driver reads, or 0. The driver reports a wrong value.
func durationOf(spec resource.ResolvedComponent, name string) time.Duration {
	value, set := spec.Property(name)
	if known := catalog.Find(spec.Type, spec.Version); !set || known != nil && !known.Reads(name) {
		return 0
	}
	if _, err := strconv.Atoi(value); err == nil {
		if typ := catalog.Canonical(spec.Type); strings.HasSuffix(typ, ".redis") || typ == "state.memcached" {
			value += "ms"
		} else {
			value += "s"
		}
	}
	d, _ := schedule.ParseDuration(value)
	return d
}
