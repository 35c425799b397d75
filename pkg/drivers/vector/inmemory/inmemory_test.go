package inmemory_test

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/hyperdapr/dapr/pkg/blocks/retrieval"
	"github.com/hyperdapr/dapr/pkg/blocks/retrieval/filter"
	"github.com/hyperdapr/dapr/pkg/blocks/vector"
	"github.com/hyperdapr/dapr/pkg/drivers/vector/inmemory"
	"github.com/hyperdapr/dapr/pkg/drivers/vector/vectortest"
	pb "github.com/hyperdapr/dapr/pkg/runtime/proto119"
)

func init() { vector.Drivers.Register("vector.in-memory", inmemory.New) }

func TestSuite(t *testing.T) { vectortest.Run(t, vectortest.Spec("vector.in-memory", nil)) }

func TestExact(t *testing.T) {
	vectortest.RunExact(t, vectortest.Spec("vector.in-memory", map[string]string{"maxMemory": "1Mi"}))
}

func TestIndexingDelay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := vectortest.Open(t, vectortest.Spec("vector.in-memory", map[string]string{"indexingDelay": "10s"}))
		s.Create(t, "c", 1, 0)
		upsert := func(id string, onTimeout pb.IndexingWaitTimeoutAction) (pb.IndexAck, codes.Code) {
			in := &pb.UpsertVectorsRequestAlpha1{StoreName: s.Name, Collection: "c", Records: []*pb.VectorRecord{vectortest.Record(id, 1)}}
			if onTimeout != 0 {
				in.Options = &pb.IndexingOptionsAlpha1{Mode: pb.IndexingMode_INDEXING_MODE_WAIT_FOR_COMPLETION, WaitTimeout: durationpb.New(time.Second), OnWaitTimeout: onTimeout}
			}
			res, err := s.Block.Upsert(t.Context(), in)
			return res.GetAck(), status.Code(err)
		}
		ack, _ := upsert("a", 0)
		require.Equal(t, pb.IndexAck_INDEX_ACK_QUEUED, ack)
		ack, _ = upsert("b", pb.IndexingWaitTimeoutAction_INDEXING_WAIT_TIMEOUT_ACTION_CONTINUE_ASYNC)
		require.Equal(t, pb.IndexAck_INDEX_ACK_QUEUED, ack)
		_, code := upsert("c", pb.IndexingWaitTimeoutAction_INDEXING_WAIT_TIMEOUT_ACTION_FAIL_REQUEST)
		require.Equal(t, codes.DeadlineExceeded, code)
		require.Empty(t, vectortest.IDs(s.Query(t, "c", vectortest.Near(1))))
		s.Delete(t, "c", "b")
		require.Equal(t, []string{"a", "c"}, vectortest.IDs(s.Query(t, "c", vectortest.Near(1))))
	})
}

func TestPages(t *testing.T) { vectortest.RunPages(t, vectortest.Spec("vector.in-memory", nil)) }

func TestWritesBesideQueries(t *testing.T) {
	d := vectortest.OpenDriver(t, vectortest.Spec("vector.in-memory", nil))
	vectortest.RunBesideQueries(t, d, "queried", func(string) vectortest.Stall { return vectortest.StallScans(t) })
}

func TestMemory(t *testing.T) {
	vectortest.RunMemory(t, func(t *testing.T) (writer, reader vectortest.Driver) {
		t.Helper()
		d := vectortest.OpenDriver(t, vectortest.Spec("vector.in-memory", map[string]string{"maxMemory": fmt.Sprint(vectortest.MemoryLimit)}))
		return d, d
	})
}

func TestEmptyCollectionsTakeMemory(t *testing.T) {
	d := vectortest.OpenDriver(t, vectortest.Spec("vector.in-memory", map[string]string{"maxMemory": "1Ki"}))
	for _, name := range []string{"a", "b", "c"} {
		d.Fill(t, name, nil)
	}
	require.Equal(t, codes.ResourceExhausted, status.Code(d.CreateCollection(t.Context(), "d", vector.Shape{Dimensions: 1}, nil)))
	require.NoError(t, d.DeleteCollection(t.Context(), "a"))
	d.Fill(t, "d", nil)
}

func TestQueuedWritesTakeMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := vectortest.OpenDriver(t, vectortest.Spec("vector.in-memory", map[string]string{"maxMemory": "1Mi", "indexingDelay": "10s"}))
		d.Fill(t, "c", nil)
		upsert := func() codes.Code {
			_, err := d.Upsert(t.Context(), "c", vectortest.Numbered(1, 600<<10), retrieval.Write{})
			return status.Code(err)
		}
		require.Equal(t, codes.OK, upsert())
		require.Equal(t, codes.ResourceExhausted, upsert())
		require.NoError(t, d.DeleteCollection(t.Context(), "c"))
		time.Sleep(time.Minute)
		d.Fill(t, "c", vectortest.Numbered(1, 600<<10)) // the write to the deleted collection does not count
	})
}

func TestAQueuedDeletionByFilterIsWhole(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := vectortest.OpenDriver(t, vectortest.Spec("vector.in-memory", map[string]string{"indexingDelay": "10s"}))
		d.Fill(t, "c", vectortest.Numbered(4500, 0))
		written, err := d.DeleteMatching(t.Context(), "c", &filter.Expr{Op: filter.Exists, Path: []string{"n"}}, retrieval.Write{})
		require.NoError(t, err)
		require.Equal(t, vector.Written{Queued: true}, written)
		time.Sleep(time.Minute)
		info, err := d.GetCollection(t.Context(), "c")
		require.NoError(t, err)
		require.Zero(t, info.Records)
	})
}
