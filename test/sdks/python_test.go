package sdks

import (
	"fmt"
	"os"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/test/helpers/rig"
)

// TestPython runs python/main.py, which is the app "shop" and its checks in one process. Through the sidecar of a
// second app, "bank", it also calls itself from outside.
func TestPython(t *testing.T) {
	resources, err := os.ReadFile("testdata/python.yaml")
	require.NoError(t, err)
	always := []string{"test_client", "test_callbacks", "test_actors", "test_workflows"}
	only := map[string][]string{"grpc": {"test_grpc_app"}, "1.19": {"test_1_19"}}
	for _, version := range []string{"1.18", "1.19"} {
		for _, protocol := range []string{"http", "grpc"} {
			t.Run(version+"/"+protocol, func(t *testing.T) {
				t.Parallel()
				command := python(t, version, "main.py", slices.Concat([]string{"--failfast"}, always, only[protocol], only[version])...)
				w := newWorld(t)
				given := rig.Given{Resources: string(resources)}
				shop, bank := w.newApp("shop", protocol, given), w.newApp("bank", "", given)
				checks := shop.spawn(t, command, fmt.Sprint("BANK_HTTP_PORT=", bank.HTTPPort), fmt.Sprint("BANK_GRPC_PORT=", bank.GRPCPort))
				<-checks.Exited // each check has a deadline of its own
				require.Zero(t, checks.Wait(), "exit code")
				require.Regexp(t, `\nRan [1-9]\d* tests in \S+\n\nOK\n`, checks.Log(), "no check may be skipped")
			})
		}
	}
}
