package library_test

import (
	"net/url"
	"path"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/secret"
	"github.com/hyperdapr/dapr/pkg/drivers/secret/library"
	"github.com/hyperdapr/dapr/pkg/telemetry"
)

// FuzzVaultNames builds the URL as the library's driver does. test/components runs the drivers.
func FuzzVaultNames(f *testing.F) {
	for _, name := range []string{"db", "a b/c", "//db/.", "%64b", "%2564b", "db#", "db?x", "../db", "%2e%2e%2fdb", "100%"} {
		f.Add(name)
	}
	names := library.NewVault(telemetry.ForDriver(telemetry.Discard())).(secret.Naming)
	f.Fuzz(func(t *testing.T, name string) {
		const prefix = "/v1/secret/data/dapr"
		u, err := url.Parse(prefix + "/" + name + "?version=0")
		if err != nil || names.CheckName(name, nil) != nil {
			return
		}
		require.Equal(t, "version=0", u.RawQuery)
		read, inside := strings.CutPrefix(path.Clean(u.Path)+"/", prefix+"/")
		require.True(t, inside, u.Path)
		require.True(t, names.IsAlias(name, read), read)
	})
}
