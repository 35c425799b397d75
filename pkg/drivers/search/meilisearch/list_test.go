package meilisearch_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"

	"github.com/hyperdapr/dapr/pkg/blocks/retrieval"
	"github.com/hyperdapr/dapr/pkg/blocks/search"
	"github.com/hyperdapr/dapr/pkg/blocks/vector"
	"github.com/hyperdapr/dapr/pkg/drivers/search/searchtest"
	"github.com/hyperdapr/dapr/pkg/drivers/vector/vectortest"
	pb "github.com/hyperdapr/dapr/pkg/runtime/proto119"
	"github.com/hyperdapr/dapr/pkg/telemetry"
)

func TestListing(t *testing.T) {
	t.Parallel()
	searchtest.RunListing(t, open(t, newMock(t).url))
}

func TestAListingKeepsItsPositionOrFails(t *testing.T) {
	t.Parallel()
	ctx, d := t.Context(), withDocuments(t, newMock(t), "", object{}, object{}, object{"text": strings.Repeat("x", 3<<20)}, object{})
	page, cursor, err := d.List(ctx, "x", "", 10)
	require.NoError(t, err)
	require.Len(t, page, 2, "the third document is too large for this page")

	_, err = d.Put(ctx, "x", []search.Document{{ID: "00", Content: []byte(`{}`)}}, wait)
	require.NoError(t, err)
	page, _, err = d.List(ctx, "x", cursor, 1)
	require.NoError(t, err)
	require.Equal(t, "2", page[0].ID)

	_, err = d.Delete(ctx, "x", []string{"2"}, wait)
	require.NoError(t, err)
	_, _, err = d.List(ctx, "x", cursor, 1)
	requireCode(t, codes.Aborted, err)
	_, _, err = d.List(ctx, "x", "-1:2", 1)
	requireCode(t, codes.InvalidArgument, err)
}

func TestAQueuedDeletionChecksItsFilterFirst(t *testing.T) {
	t.Parallel()
	d := withDocuments(t, newMock(t), "a", object{"a": 1})
	_, err := d.DeleteMatching(t.Context(), "x", parse(t, object{"undeclared": 1.0}), retrieval.Write{})
	requireCode(t, codes.InvalidArgument, err)
}

func TestListAndDeleteRecords(t *testing.T) {
	t.Parallel()
	d := vectortest.OpenDriver(t, vectortest.Spec("vector.meilisearch", map[string]string{"host": newMock(t).url, "apiKey": apiKey}))
	ctx, records := t.Context(), vectortest.Numbered(5, 1)
	require.NoError(t, d.CreateCollection(ctx, "v", vector.Shape{Dimensions: 1, Metric: vector.Cosine}, nil))
	_, err := d.Upsert(ctx, "v", records, wait)
	require.NoError(t, err)
	_, err = d.DeleteMatching(ctx, "v", parse(t, object{"n": object{"$lt": 2.0}}), wait)
	require.NoError(t, err)
	first, cursor, err := d.List(ctx, "v", "", 2)
	require.NoError(t, err)
	second, cursor, err := d.List(ctx, "v", cursor, 2)
	require.NoError(t, err)
	require.Empty(t, cursor)
	require.Equal(t, records[2:], append(first, second...))
}

func TestLanguage(t *testing.T) {
	t.Parallel()
	ctx, m := t.Context(), newMock(t)
	d := open(t, m.url)
	for given, want := range map[string]string{"ja": "ja", "FA": "fa", "no": "nb", "ga": ""} {
		require.NoError(t, d.CreateIndex(ctx, given, map[string]string{"language": given}))
		index, err := d.GetIndex(ctx, given)
		require.NoError(t, err)
		require.Equal(t, want, index.Properties["language"])

		require.NoError(t, d.CreateIndex(ctx, "copy-"+given, index.Properties))
		copied, err := d.GetIndex(ctx, "copy-"+given)
		require.NoError(t, err)
		require.Equal(t, index, copied)
	}
	m.locked(func() {
		require.Equal(t, "[map[attributePatterns:[*] locales:[jpn]]]", fmt.Sprint(m.indexes["ja"].settings["localizedAttributes"]))
	})
	require.ErrorContains(t, d.CreateIndex(ctx, "x", map[string]string{"language": "english"}), "ISO 639-1")
}

func TestTheTimeoutDoesNotLimitTheWaitInTheQueue(t *testing.T) {
	t.Parallel()
	m := newMock(t)
	b := vector.New(vector.Options{Log: telemetry.Discard(), Metrics: telemetry.NewMetrics("app")})
	spec := vectortest.Spec("vector.meilisearch", map[string]string{"host": m.url, "apiKey": apiKey, "timeout": "1s"})
	require.NoError(t, b.Components().Open(t.Context(), spec))
	t.Cleanup(func() { b.Components().Close(context.WithoutCancel(t.Context()), spec.Name) })

	// The pauses between so many requests for the task add up to more than the timeout.
	const polls = 9
	m.locked(func() { m.busyFor = polls })
	_, err := b.CreateCollection(t.Context(), &pb.CreateCollectionRequestAlpha1{StoreName: spec.Name, Collection: "v", Dimensions: 1})
	require.NoError(t, err)
	m.locked(func() { m.busyFor = polls })
	_, err = b.DeleteCollection(t.Context(), &pb.DeleteCollectionRequestAlpha1{StoreName: spec.Name, Collection: "v"})
	require.NoError(t, err)
}

func TestAnAbandonedTaskIsNamed(t *testing.T) {
	t.Parallel()
	m := newMock(t)
	d := withDocuments(t, m, "")
	m.locked(func() { m.paused = true })
	ctx, cancel := context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	require.ErrorContains(t, d.DeleteIndex(ctx, "x"), "the task 1 is still in the queue of Meilisearch, and will run later")
}
