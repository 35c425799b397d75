package sqlite

import (
	"net/url"
	"slices"
	"strings"

	"github.com/hyperdapr/dapr/pkg/drivers/client/sqlitefile"
)

// defaultPragmas apply unless connectionString sets them.
var defaultPragmas = []struct{ name, value string }{
	// Each commit is synced before it is acknowledged. With a write-ahead log, EXTRA is the same as FULL. Without one, it
	// also syncs the removal of the journal, which would otherwise undo the commit after a power failure.
	{"synchronous", "EXTRA"},
	// On macOS, an ordinary sync leaves the data in the drive's cache.
	{"fullfsync", "ON"},
	// In a table with triggers, each statement journals the pages that it changes. Beyond 64 KiB, that journal would need
	// a directory for temporary files, which a container with a read-only root lacks.
	{"temp_store", "MEMORY"},
}

// withDefaultPragmas adds defaultPragmas to the connection string in the properties, and returns them. The library
// applies shorthands such as _sync after all pragmas, so those win too.
func withDefaultPragmas(properties map[string]string) map[string]string {
	for name, value := range properties {
		if !sqlitefile.IsConnectionString(name) || value == "" {
			continue
		}
		_, query, hasQuery := strings.Cut(value, "?")
		options, _ := url.ParseQuery(query) // the driver ignores invalid options too
		separator := "?"
		if hasQuery {
			separator = "&"
		}
		for _, pragma := range defaultPragmas {
			isSet := slices.ContainsFunc(options["_pragma"], func(p string) bool { return strings.Contains(strings.ToLower(p), pragma.name) })
			if !isSet {
				properties[name] += separator + "_pragma=" + pragma.name + "(" + pragma.value + ")"
				separator = "&"
			}
		}
	}
	return properties
}
