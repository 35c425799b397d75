package vectortest

import (
	"fmt"
	"math"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"

	"github.com/hyperdapr/dapr/pkg/blocks/vector"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
	pb "github.com/hyperdapr/dapr/pkg/runtime/proto119"
)

// RunExact tests an empty store that scans its records in memory. Its maxMemory must be 1Mi.
func RunExact(t *testing.T, spec component.Spec) {
	t.Helper()
	s := Open(t, spec)
	t.Run("a long scan", func(t *testing.T) {
		const count = 2500
		onCircle := func(i int) []float32 {
			sin, cos := math.Sincos(float64(i) * 2 * math.Pi / count)
			return []float32{float32(sin), float32(cos)}
		}
		s.Create(t, "circle", 2, 0)
		var records []*pb.VectorRecord
		for i := range count {
			records = append(records, Record(fmt.Sprint(i), onCircle(i)...))
		}
		s.Upsert(t, "circle", records...)
		for _, metric := range s.metrics() {
			for i := 1; i < count-1; i += 31 {
				q := Near(onCircle(i)...)
				q.TopK, q.Metric = new(uint32(3)), metric
				require.ElementsMatch(t, []string{fmt.Sprint(i - 1), fmt.Sprint(i), fmt.Sprint(i + 1)}, IDs(s.Query(t, "circle", q)))
			}
		}
		q := Near(onCircle(7)...)
		q.ScoreThreshold = new(1.0)
		require.Equal(t, []string{"7"}, IDs(s.Query(t, "circle", q)))
		require.NoError(t, s.drop(t, "circle"))
	})
	t.Run("ties", func(t *testing.T) {
		s.Create(t, "ties", 2, vector.Euclidean)
		s.Upsert(t, "ties", Record("c", 1, 0), Record("a", 1, 0), Record("d", 1, 0), Record("b", 1, 0))
		q := Near(1, 1)
		q.TopK = new(uint32(2))
		require.Equal(t, []string{"a", "b"}, IDs(s.Query(t, "ties", q)))
	})
	t.Run("maxMemory", func(t *testing.T) {
		large := func(id string) *pb.VectorRecord {
			return &pb.VectorRecord{Id: id, Values: []float32{1}, Payload: make([]byte, 600<<10)}
		}
		s.Create(t, "first", 1, 0)
		s.Create(t, "second", 1, 0)
		s.Upsert(t, "first", large("a"))
		s.Upsert(t, "first", large("a"))
		_, err := s.tryUpsert(t, "second", Record("small", 1), large("b"))
		requireCode(t, codes.ResourceExhausted, err)
		require.ErrorContains(t, err, "its maxMemory is 1 MiB")
		require.Empty(t, IDs(s.Query(t, "second", Near(1))))
		s.Delete(t, "first", "a")
		s.Upsert(t, "second", large("b"))
	})
}
