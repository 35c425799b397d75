package version

import (
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/mod/semver"
)

func TestVSCodeAcceptsEveryBuild(t *testing.T) {
	for own, want := range map[string]string{
		"edge":                              "1.19.0+edge",
		"0.4.0":                             "1.19.0+0.4.0",
		"1.9.7":                             "1.19.0+1.9.7",
		"1.2.3-rc.1":                        "1.19.0+1.2.3-rc.1",
		"0.0.0-edge.g0123abc":               "1.19.0+0.0.0-edge.g0123abc",
		"0.0.0-20260131120000-0123ab+dirty": "1.19.0+0.0.0-20260131120000-0123ab.dirty",
		"1.10.0-rc.1":                       "1.10.0-rc.1",
		"1.10.0":                            "1.10.0",
		"2.0.0":                             "2.0.0",
	} {
		require.Positive(t, semver.Compare("v"+want, "v1.10.0-0"), "the extension accepts %s", want)
		cli := want
		if own == "edge" {
			cli = own
		}
		require.Equal(t, jsonVersions{CLI: cli, Runtime: want, OwnCLI: own, OwnRuntime: own}, versions{CLI: own, Runtime: own}.asJSON())
	}
	require.Equal(t, "n/a", versions{Runtime: "n/a"}.asJSON().Runtime, "the extension then asks for dapr init")
}
