package all

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/resource/catalog"
	"github.com/hyperdapr/dapr/pkg/runtime/dryrun"
)

var wordStart = regexp.MustCompile(`([a-z0-9])([A-Z])`)

// spellings returns the other ways in which users write a name.
func spellings(name string) []string {
	snake := strings.ToLower(wordStart.ReplaceAllString(name, "${1}_$2"))
	all := []string{
		strings.ToLower(name), strings.ToUpper(name), strings.ToUpper(name[:1]) + name[1:],
		snake, strings.ToUpper(snake), strings.ReplaceAll(snake, "_", "-"), strings.ReplaceAll(name, "_", ""),
	}
	slices.Sort(all)
	return slices.DeleteFunc(slices.Compact(all), func(other string) bool { return other == name })
}

// isAccepted reports whether the check of a component has nothing to say about a name.
func isAccepted(typ catalog.Component, name string) bool {
	return len(catalog.CheckSettings(declare(typ, map[string]string{name: "x"}))) == 0
}

// TestCatalog shows that the driver's code has each name of the catalog.
func TestOnlyTheNamesOfTheCatalogAreAccepted(t *testing.T) {
	for _, typ := range catalog.All() {
		if len(typ.Settings) == 0 {
			assert.Contains(t, []string{"middleware.http.routeralias", "middleware.http.uppercase"}, typ.Type, "this type would accept every name")
			continue
		}
		own := slices.Concat(typ.Settings, typ.AlsoRead)
		for _, row := range typ.WithoutEffect() { // these have a warning of their own
			own = append(own, row.Setting)
		}
		candidates := []string{"url", "region", "rawPayload", "clientSecret", "ttlInSeconds", "timeoutInSeconds"} // of other types
		for _, name := range typ.Settings {
			candidates = append(candidates, spellings(name)...)
		}
		for _, name := range candidates {
			isOwn := slices.ContainsFunc(own, func(setting string) bool { return strings.EqualFold(setting, name) })
			assert.False(t, isAccepted(typ, name) && !isOwn, "%s accepts %s", typ.Type, name)
		}
	}
}

// A driver shows that it reads a name by rejecting a bad value under it.
func TestDriversReadEachAcceptedSpelling(t *testing.T) {
	t.Setenv("AWS_EC2_METADATA_DISABLED", "true")
	t.Setenv("KUBERNETES_SERVICE_HOST", "")
	t.Setenv("HOME", t.TempDir())
	t.Chdir(t.TempDir())
	server := listen(t)
	compared := 0
	for _, typ := range catalog.All() {
		if !dryrun.Supports(typ.Type) {
			continue
		}
		valid := server.settingsOf(t, typ)
		for _, name := range typ.Settings {
			// The valid value shows it for a setting without which the driver fails.
			value, isRequired := valid[name]
			if !isRequired {
				value = "a (b"
			}
			isRejected := func(spelling string) bool { return lint(t, declare(typ, with(valid, spelling, value))) != "" }
			want := isRejected(name)
			if !want && !isRequired {
				continue
			}
			for _, spelling := range spellings(name) {
				if isAccepted(typ, spelling) {
					assert.Equal(t, want, isRejected(spelling), "%s accepts %s, but its driver reads only %s", typ.Type, spelling, name)
					compared++
				}
			}
		}
	}
	require.Greater(t, compared, 1000)
}
