package stores

import (
	"bytes"
	"context"
	"fmt"
	"regexp"
	"runtime"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/state"
	"github.com/hyperdapr/dapr/pkg/protocol/apierror"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/servers"
)

// The connection breaks in the middle of transactions. Each is done or not, and the store works again soon.
// The test does not run beside others, because it counts goroutines.
func TestConnectionBreaksInTransactions(t *testing.T) { //nolint:paralleltest // see above
	goroutines := runtime.NumGoroutine()
	t.Run("stores", func(t *testing.T) {
		for _, tt := range []struct {
			typ, metadata string
			server        func(testing.TB) string
		}{
			{"state.redis", "redisHost", servers.Redis},
			{"state.etcd", "endpoints", servers.Etcd},
			{"state.mysql", "connectionString", servers.MySQL},
			{"state.postgresql", "connectionString", servers.Postgres},
		} {
			t.Run(tt.typ, func(t *testing.T) {
				t.Parallel()
				value := tt.server(t)
				address := regexp.MustCompile(`127\.0\.0\.1:\d+`).FindString(value)
				cable := servers.NewCable(t, address)
				breakTransactions(t, cable, open(t, spec(tt.typ, "v1", map[string]string{tt.metadata: strings.Replace(value, address, cable.Address, 1)})))
			})
		}
	})
	eventually.True(t, func() bool { return runtime.NumGoroutine() <= goroutines }, "the stores leave no goroutines")
}

func breakTransactions(t *testing.T, cable *servers.Cable, b *state.Block) {
	t.Helper()
	write := func(ctx context.Context, n int) error {
		operations := make([]state.Operation, 20)
		for i := range operations {
			operations[i] = state.Operation{Type: "upsert", SaveRequest: state.SaveRequest{Key: fmt.Sprint("k", i), Value: []byte(strconv.Itoa(n)), JSON: true}}
		}
		return b.Transact(ctx, "statestore", operations, nil)
	}
	n, done := 1, 1
	require.NoError(t, write(t.Context(), n))
	for round := range 4 {
		ctx, cancel := context.WithCancel(t.Context())
		pulled := make(chan struct{})
		time.AfterFunc(time.Duration(round)*2*time.Millisecond, func() {
			cable.Pull()
			close(pulled)
			time.AfterFunc(time.Second, cancel) // some drivers wait for the server
		})
		var err error
		for err == nil {
			n++
			if err = write(ctx, n); err == nil {
				done = n
			}
		}
		require.ErrorAs(t, err, new(*apierror.Error))
		<-pulled
		cable.Plug()

		var items []state.Item
		keys := strings.Fields("k0 k7 k19")
		eventually.True(t, func() bool {
			items, err = b.BulkGet(t.Context(), "statestore", keys, 0, nil)
			// The last transaction can still take effect between the reads of two keys.
			return err == nil && items[0].Err+items[1].Err+items[2].Err == "" &&
				bytes.Equal(items[0].Data, items[1].Data) && bytes.Equal(items[0].Data, items[2].Data)
		}, "the store works again, and has all or nothing of each transaction")
		stored, err := strconv.Atoi(string(items[0].Data))
		require.NoError(t, err)
		require.GreaterOrEqual(t, stored, done, "a transaction that was reported as done is lost")
		require.LessOrEqual(t, stored, n)
		done = stored
	}
}
