package broker

import (
	"context"
	"maps"
	"strings"

	contribmetadata "github.com/dapr/components-contrib/metadata"
)

// Setting returns a setting of a component, or "".
func Setting(settings map[string]string, name string) string {
	value, _ := contribmetadata.GetMetadataProperty(settings, name)
	return strings.TrimSpace(value)
}

// Replace sets a component's setting. Names are case-insensitive, so Replace first deletes any other spelling.
func Replace(settings map[string]string, name, value string) {
	maps.DeleteFunc(settings, func(given, _ string) bool { return strings.EqualFold(given, name) })
	settings[name] = value
}

// WithDefaults returns a copy of a component's settings that has the defaults for missing and empty ones.
func WithDefaults(settings, defaults map[string]string) map[string]string {
	all := make(map[string]string, len(settings)+len(defaults))
	maps.Copy(all, settings)
	for name, value := range defaults {
		if Setting(all, name) == "" {
			Replace(all, name, value)
		}
	}
	return all
}

type temporaryConsumerKey struct{}

// WithTemporaryConsumer returns a context for a driver's Init, for which HasTemporaryConsumer is true.
func WithTemporaryConsumer(ctx context.Context) context.Context {
	return context.WithValue(ctx, temporaryConsumerKey{}, true)
}

// HasTemporaryConsumer reports whether the component's consumerID ends with this sidecar, as {uuid} does. The broker should
// then forget the consumer, whose events would pile up for ever. ctx is the context that the driver's Init has received.
func HasTemporaryConsumer(ctx context.Context) bool { return ctx.Value(temporaryConsumerKey{}) != nil }
