package vectortest

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/vector"
	pb "github.com/hyperdapr/dapr/pkg/runtime/proto119"
)

// filters checks paths into lists of objects, and that a deletion spares what its filter does not mean.
func (s *Store) filters(t *testing.T) {
	const name = "filters"
	s.Create(t, name, 2, vector.Cosine)
	lamp, desk := Record("lamp", 1, 0), Record("desk", 1, 1)
	lamp.Metadata = Object(t, `{"order": 1710533308552413209, "reviews": [{"by": "ann"}, {"by": "bob", "stars": 2}]}`)
	desk.Metadata = Object(t, `{"order": 1710533308552413210, "reviews": [{"by": "eva"}]}`)
	s.Upsert(t, name, lamp, desk)
	for _, condition := range []string{`{"reviews.by": "bob"}`, `{"reviews.stars": {"$lt": 3}}`, `{"reviews.stars": {"$exists": true}}`} {
		q := Near(1, 0)
		q.Filter = Object(t, condition)
		require.Equal(t, []string{"lamp"}, IDs(s.Query(t, name, q)), condition)
	}
	remove := func(condition string) error {
		_, err := s.Block.Delete(t.Context(), &pb.DeleteVectorsRequestAlpha1{StoreName: s.Name, Collection: name, Filter: Object(t, condition), Options: waiting()})
		return err
	}
	require.ErrorContains(t, remove(`{"order": 1710533308552413210}`), "rounded")
	require.NoError(t, remove(`{"reviews.by": {"$ne": "bob"}}`))
	require.Equal(t, []string{"lamp"}, IDs(s.Query(t, name, Near(1, 0))))
}
