package component

import (
	"log/slog"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/resource"
)

func TestRegistry(t *testing.T) {
	var r Registry[string]
	r.Register("state.redis", func(*slog.Logger) string { return "redis" })
	r.Register("state.postgresql", func(*slog.Logger) string { return "pg2" }, "v2")

	d, err := r.New(Spec{Name: "s", Type: "state.Redis"}, nil)
	require.NoError(t, err)
	require.Equal(t, "redis", d)
	d, err = r.New(Spec{Name: "s", Type: "state.postgresql", Version: "v2"}, nil)
	require.NoError(t, err)
	require.Equal(t, "pg2", d)

	_, err = r.New(Spec{Name: "s", Type: "state.rediss", Version: "v1"}, nil)
	require.EqualError(t, err, "component s: no driver for type state.rediss; did you mean state.redis?")
	_, err = r.New(Spec{Name: "s", Type: "state.postgresql", Version: "v3"}, nil)
	require.EqualError(t, err, "component s: type state.postgresql has no version v3; use v1 or v2")

	require.ErrorIs(t, r.Check(Spec{Name: "s", Type: "state.MySQL"}), ErrOnlyInAll)
	require.EqualError(t, r.Check(Spec{Name: "s", Type: "state.mysq"}), "component s: no driver for type state.mysq; did you mean state.mysql?")

	// A type that nobody knows can be pluggable if there is a directory for sockets.
	r.RegisterPluggable(func(Spec, *slog.Logger) string { return "pluggable" })
	require.NoError(t, r.Check(Spec{Name: "s", Type: "state.aerospike", Sockets: &resource.Sockets{Folder: t.TempDir()}}))
	require.ErrorContains(t, r.Check(Spec{Name: "s", Type: "state.aerospike", Sockets: &resource.Sockets{Folder: "missing"}}), "no driver for type state.aerospike")

	require.Panics(t, func() { r.Register("STATE.REDIS", nil) })
	require.Equal(t, []string{"state.postgresql/v2", "state.redis/v1"}, r.Types())
}
