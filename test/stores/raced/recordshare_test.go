package raced

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/dapr/durabletask-go/api/protos"
	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/runtime/state"
	"github.com/hyperdapr/dapr/pkg/runtime/workflow/record"
)

// countedReads is a store that counts its reads of single keys.
type countedReads struct {
	*state.Block
	reads atomic.Int32
}

func (c *countedReads) GetActorKey(ctx context.Context, actorType, id, key string) (state.Item, error) {
	c.reads.Add(1)
	return c.Block.GetActorKey(ctx, actorType, id, key)
}

// testSharedCommits commits many instances at once on PostgreSQL, in each mode that a pooler may need.
func testSharedCommits(t *testing.T, url string) { //nolint:thelper // it is the body of a test
	turn := record.Change{History: []*protos.HistoryEvent{raised("a"), raised(`it's \ $1`)}}
	for i, mode := range []string{"cache_statement", "cache_describe", "describe_exec", "exec", "simple_protocol", "cache_statement"} {
		version, table := fmt.Sprint("v", 1+i%2), fmt.Sprint("shared", i)
		t.Run(version+" "+mode, func(t *testing.T) {
			ctx := t.Context()
			store := &countedReads{Block: open(t, spec("state.postgresql", version, map[string]string{
				"connectionString": url, "actorStateStore": "true", "queryExecMode": mode,
				"tableName": table + "state", "tablePrefix": table, "metadataTableName": table + "notes",
			}))}
			records := record.New(store, workflowType, record.Options{})
			instances := make([]*record.Instance, 12)
			for n := range instances {
				instances[n] = record.Blank(fmt.Sprint(n))
			}
			commitAll := func(instances []*record.Instance, first error) {
				var commits sync.WaitGroup
				for n, in := range instances {
					commits.Go(func() { assert.ErrorIs(t, records.Commit(ctx, in, turn), map[int]error{0: first}[n]) })
				}
				commits.Wait()
			}
			commitAll(instances, nil)
			before := store.reads.Load()
			commitAll(instances, nil)
			require.Equal(t, before, store.reads.Load(), "a commit tells the ETag for the next")

			taken, err := records.Load(ctx, "0")
			require.NoError(t, err)
			require.NoError(t, records.Commit(ctx, taken, turn))
			commitAll(instances, record.ErrConflict)
			for _, in := range instances {
				stored, err := records.Load(ctx, in.ID)
				require.NoError(t, err)
				require.Len(t, stored.History, 6)
				require.Equal(t, `it's \ $1`, stored.History[5].GetEventRaised().GetName())
			}
			if i > 0 {
				return
			}

			// The others commit while the row of one instance is locked.
			conn, err := pgx.Connect(ctx, url)
			require.NoError(t, err)
			defer conn.Close(ctx)
			_, err = conn.Exec(ctx, "BEGIN; SELECT FROM "+table+"state WHERE key LIKE '%||0||metadata' FOR UPDATE")
			require.NoError(t, err)
			locked := make(chan error, 1)
			go func() { locked <- records.Commit(ctx, taken, turn) }()
			commitAll(instances[1:], nil)
			_, err = conn.Exec(ctx, "ROLLBACK")
			require.NoError(t, err)
			require.NoError(t, <-locked)
		})
	}
}
