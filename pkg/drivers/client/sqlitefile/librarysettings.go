package sqlitefile

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/url"
	"strings"

	"github.com/dapr/components-contrib/common/authentication/sqlite"
	"github.com/dapr/components-contrib/metadata"
	"github.com/dapr/kit/logger"

	"github.com/hyperdapr/dapr/pkg/runtime/dryrun"
)

// IsConnectionString reports whether a setting is the connection string.
func IsConnectionString(name string) bool {
	return strings.EqualFold(name, "connectionString") || strings.EqualFold(name, "url")
}

// LibrarySettings returns a copy of a driver's settings, in which those that are not set follow the options of the connection
// string. The driver would otherwise apply its defaults after these options.
func LibrarySettings(given map[string]string) map[string]string {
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

// ForDryRun returns the settings unchanged, except in a dry run. The drivers check their settings while they open the
// database, so it then checks the connection string, and returns settings for a database in memory.
func ForDryRun(ctx context.Context, log logger.Logger, given map[string]string) (map[string]string, error) {
	connectionString, _ := metadata.GetMetadataProperty(given, "connectionString", "url")
	if !dryrun.Active(ctx) || connectionString == "" {
		return given, nil
	}
	database := sqlite.SqliteAuthMetadata{ConnectionString: connectionString}
	if _, err := database.GetConnectionString(log, sqlite.GetConnectionStringOpts{}); err != nil {
		return nil, fmt.Errorf("connectionString: %w", err)
	}
	settings := maps.Clone(given)
	maps.DeleteFunc(settings, func(name, _ string) bool { return IsConnectionString(name) })
	settings["connectionString"] = ":memory:"
	return settings, nil
}
