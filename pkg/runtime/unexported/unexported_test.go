package unexported

import (
	"testing"

	"github.com/dapr/kit/logger"
	"github.com/stretchr/testify/require"
)

type settings struct{ table string }

type driver struct {
	settings *settings
	queues   map[string]settings
	client   any
}

func newDriver(logger.Logger) any { return &driver{client: new(settings)} }

func TestAccess(t *testing.T) {
	d := &driver{settings: &settings{table: "orders"}, queues: map[string]settings{"a": {}}}
	table := Declare[string]("settings.table", MadeBy(newDriver))
	require.Same(t, &d.settings.table, table.Of(d))
	DeclareMap("queues", Type[driver]()).Clear(d)
	require.Empty(t, d.queues)

	type twin driver
	require.PanicsWithValue(t, "unexported: the field settings.table is not declared for *unexported.twin", func() { table.Of((*twin)(d)) })
}

func TestCheck(t *testing.T) {
	declared = nil
	owner := MadeBy(newDriver)
	Declare[string]("settings.table", owner)
	DeclareMap("queues", owner)
	n, err := Check()
	require.NoError(t, err)
	require.Equal(t, 2, n)

	Declare[string]("settings.name", owner)
	Declare[any]("settings.table", owner)
	Declare[string]("client.table", owner)
	Declare[any]("client", owner, Type[settings]())
	Declare[any]("client", MadeBy(func(logger.Logger) driver { return driver{} }))
	DeclareMap("settings", owner)
	_, err = Check()
	require.EqualError(t, err, `settings.name of *unexported.driver: unexported.settings has no field name
settings.table of *unexported.driver: the type is string, not interface {}
client.table of *unexported.driver: interface {} is not a struct
client of *unexported.settings: unexported.settings has no field client
client of unexported.driver: the owner is not a pointer
settings of *unexported.driver: the type is *unexported.settings, not a map`)
}
