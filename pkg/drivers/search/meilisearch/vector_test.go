package meilisearch_test

import (
	"testing"

	"github.com/dapr/components-contrib/metadata"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"

	"github.com/hyperdapr/dapr/pkg/blocks/vector"
	"github.com/hyperdapr/dapr/pkg/drivers/search/meilisearch"
	"github.com/hyperdapr/dapr/pkg/drivers/vector/vectortest"
)

func init() { vector.Drivers.Register("vector.meilisearch", meilisearch.NewVector) }

func TestVector(t *testing.T) {
	t.Parallel()
	spec := vectortest.Spec("vector.meilisearch", map[string]string{"host": newMock(t).url, "apiKey": apiKey})
	vectortest.Run(t, spec, vectortest.OtherMetrics, vectortest.AnyNames, vectortest.OwnMatch)
	vectortest.RunShared(t, spec, vectortest.OtherMetrics, vectortest.AnyNames, vectortest.OwnMatch)
}

func TestWhatCollectionsLack(t *testing.T) {
	t.Parallel()
	ctx, m, d := t.Context(), newMock(t), meilisearch.NewVector(nil)
	require.NoError(t, d.Init(ctx, metadata.Base{Properties: map[string]string{"host": m.url, "apiKey": apiKey}}))
	defer d.Close()
	requireCode(t, codes.InvalidArgument, d.CreateCollection(ctx, "v", vector.Shape{Dimensions: 1, Metric: vector.Euclidean}, nil))
	require.NoError(t, d.CreateCollection(ctx, "v", vector.Shape{Dimensions: 1, Metric: vector.Cosine}, nil))
	one := []float32{1}
	written, err := d.Upsert(ctx, "v", []vector.Record{{ID: "a b", Values: one}, {ID: "a", Values: one}}, wait)
	require.NoError(t, err)
	require.Len(t, written.Failed, 1)
	require.Equal(t, "a b", written.Failed[0].ID)

	m.locked(func() { m.indexes["v"].settings["pagination"] = object{"maxTotalHits": 5} })
	results, err := d.Query(ctx, "v", []vector.Query{{Values: one, TopK: 1, Metric: vector.DotProduct}, {Values: one, TopK: 6}, {Values: one, TopK: 5}})
	require.NoError(t, err)
	require.ErrorContains(t, results[0].Err, "does not support DISTANCE_METRIC_DOT_PRODUCT")
	require.ErrorContains(t, results[1].Err, "maxTotalHits of 5")
	require.Len(t, results[2].Matches, 1)

	withDocuments(t, m, "")
	_, err = d.GetCollection(ctx, "x")
	requireCode(t, codes.FailedPrecondition, err)
}
