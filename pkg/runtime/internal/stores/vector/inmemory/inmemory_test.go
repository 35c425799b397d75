package inmemory_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/durationpb"

	pb "github.com/hyperdapr/dapr/pkg/runtime/internal/api/proto119"
	"github.com/hyperdapr/dapr/pkg/runtime/internal/stores/vector"
	"github.com/hyperdapr/dapr/pkg/runtime/internal/stores/vector/inmemory"
	"github.com/hyperdapr/dapr/pkg/runtime/internal/stores/vector/vectortest"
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
