package sqliteopen

import (
	"cmp"
	"maps"
	"net/url"
	"strings"

	"github.com/dapr/components-contrib/metadata"
)

// IsConnectionString reports whether a setting is the connection string.
func IsConnectionString(name string) bool {
	return strings.EqualFold(name, "connectionString") || strings.EqualFold(name, "url")
}

// Settings returns a copy of a driver's settings, in which those that are not set follow the options of the connection
// string. The driver would otherwise apply its defaults after these options.
func Settings(given map[string]string) map[string]string {
	settings := maps.Clone(given)
	setDefault := func(name, value string) {
		if _, isSet := metadata.GetMetadataProperty(given, name); !isSet {
			settings[name] = value
		}
	}
	connectionString, _ := metadata.GetMetadataProperty(given, "connectionString", "url")
	_, query, _ := strings.Cut(connectionString, "?")
	options, _ := url.ParseQuery(query) // the driver ignores invalid options too
	if milliseconds := cmp.Or(options.Get("_timeout"), options.Get("_busy_timeout")); milliseconds != "" {
		setDefault("busyTimeout", milliseconds+"ms")
	}
	if mode := cmp.Or(options.Get("_journal"), options.Get("_journal_mode")); mode != "" && !strings.EqualFold(mode, "WAL") {
		setDefault("disableWAL", "true")
	}
	return settings
}
