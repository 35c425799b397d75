package stores

import (
	"context"
	"testing"
	"time"

	"github.com/dapr/components-contrib/metadata"
	contrib "github.com/dapr/components-contrib/state"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/state"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
	"github.com/hyperdapr/dapr/pkg/telemetry"
	"github.com/hyperdapr/dapr/test/helpers/servers"
	"github.com/hyperdapr/dapr/test/helpers/tier"
)

// With a long timeout in the connection string, only the caller ends the attempt.
func TestConnectTimeoutOfTheConnectionString(t *testing.T) {
	tier.Second(t, "waits for longer than the default timeouts")
	t.Parallel()
	address := servers.SilentAddress(t, "127.0.0.1:0")
	store := func(typ, connection string) component.Spec {
		return spec(typ, "v1", map[string]string{"connectionString": connection, "timeoutInSeconds": "600"})
	}
	g := together{t: t}
	defer g.all.Wait()
	for name, s := range map[string]component.Spec{
		"PostgreSQL":                 store("state.postgresql", "postgres://ann@"+address+"/shop?sslmode=disable&connect_timeout=600"),
		"PostgreSQL without a limit": store("state.postgresql", "postgres://ann@"+address+","+servers.SilentAddress(t, "127.0.0.1:0")+"/shop?sslmode=disable&connect_timeout=0"),
		"MySQL":                      store("state.mysql", "ann@tcp("+address+")/shop?timeout=10m"),
	} {
		g.run(name, func(t *testing.T) {
			t.Helper()
			driver, err := state.Drivers.New(s, telemetry.Discard())
			require.NoError(t, err)
			defer driver.Close()
			ctx, cancel := context.WithTimeout(t.Context(), 12*time.Second) // the defaults are at most 10 s
			defer cancel()
			err = driver.Init(ctx, contrib.Metadata{Base: metadata.Base{Properties: s.Metadata}})
			require.Error(t, err)
			deadline, _ := ctx.Deadline()
			require.False(t, time.Now().Before(deadline), "the driver has given up: %v", err)
		})
	}
}
