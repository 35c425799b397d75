package logs

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestSummary(t *testing.T) {
	const want = `components: a (state.redis); subscriptions: p/\"t\n`
	require.Equal(t, want, Summary(`time="t" level=info msg="ready with `+want+`" app_id="a"`))
	require.Equal(t, want, Summary(`{"level":"info","msg":"ready with `+want+`","scope":"s"}`))
	require.Empty(t, Summary(`time="t" level=info msg="dapr initialized"`))
}
