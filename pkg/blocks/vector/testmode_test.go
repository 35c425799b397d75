package vector_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/vector"
	"github.com/hyperdapr/dapr/pkg/drivers/vector/vectortest"
	"github.com/hyperdapr/dapr/pkg/protocol/testapi"
	pb "github.com/hyperdapr/dapr/pkg/runtime/proto119"
)

// afterReset returns the description of the collection c after a reset.
func afterReset(t *testing.T, s *vectortest.Store) *pb.GetCollectionResponseAlpha1 {
	t.Helper()
	_, err := s.Block.Drain(t.Context())
	require.NoError(t, err)
	info, err := s.Block.GetCollection(t.Context(), &pb.GetCollectionRequestAlpha1{StoreName: s.Name, Collection: "c"})
	require.NoError(t, err)
	return info
}

func TestAResetEmptiesOnlyTheStoresOfTheTestRun(t *testing.T) {
	for setting, want := range map[string]uint64{testapi.DisposableSetting: 0, "other": 1} {
		s := vectortest.Open(t, vectortest.Spec(typ, map[string]string{setting: "true"}))
		s.Create(t, "c", 1, 0)
		s.Upsert(t, "c", vectortest.Record("a", 1))
		require.Equal(t, want, afterReset(t, s).GetRecordCount())
	}
}

func TestAResetKeepsTheShapeThatATestHasChosen(t *testing.T) {
	s := vectortest.Open(t, vectortest.Spec(typ, map[string]string{testapi.DisposableSetting: "true"}))
	for _, shape := range []vector.Shape{
		{Dimensions: 1, Metric: vector.Euclidean}, {Dimensions: 1, Metric: vector.Euclidean}, {Dimensions: 2, Metric: vector.Euclidean}, {Dimensions: 2, Metric: vector.DotProduct},
	} {
		s.Create(t, "c", uint32(shape.Dimensions), shape.Metric)
		s.Upsert(t, "c", vectortest.Record("a", make([]float32, shape.Dimensions)...))
		info := afterReset(t, s)
		require.Zero(t, info.GetRecordCount())
		require.EqualValues(t, shape.Dimensions, info.GetDimensions())
		require.Equal(t, shape.Metric, info.GetMetric())
	}
}
