package mongodb

import (
	"context"
	"regexp"
	"strings"
	"time"

	"github.com/dapr/components-contrib/state"
	"go.mongodb.org/mongo-driver/bson"
	"go.mongodb.org/mongo-driver/mongo/options"
)

// alive returns an expression that is true if a document has not expired. The server removes
// expired documents only once a minute.
func alive() bson.M {
	return bson.M{"$gte": bson.A{bson.M{"$ifNull": bson.A{"$_ttl", "$$NOW"}}, "$$NOW"}}
}

// find returns the documents that match the filter and have not expired. A strong read ignores the component's
// read preference.
func (s *store) find(ctx context.Context, strong bool, filter bson.M, o ...*options.FindOptions) (found []document, err error) {
	filter["$expr"] = alive()
	collection := s.collection
	if strong {
		collection = s.primary
	}
	cursor, err := collection.Find(ctx, filter, o...)
	if err != nil {
		return nil, err
	}
	err = cursor.All(ctx, &found)
	return found, err
}

// Get implements state.Store.
func (s *store) Get(ctx context.Context, r *state.GetRequest) (*state.GetResponse, error) {
	found, err := s.find(ctx, r.Options.Consistency == state.Strong, bson.M{"_id": r.Key}, options.Find().SetLimit(1))
	if err != nil || len(found) == 0 {
		return &state.GetResponse{}, err
	}
	data, err := found[0].data()
	return &state.GetResponse{Data: data, ETag: &found[0].ETag, Metadata: found[0].metadata()}, err
}

// BulkGet implements state.BulkStore. It leaves out keys without a value.
func (s *store) BulkGet(ctx context.Context, r []state.GetRequest, _ state.BulkGetOpts) ([]state.BulkGetResponse, error) {
	keys, strong := make([]string, len(r)), false
	for i := range r {
		keys[i], strong = r[i].Key, strong || r[i].Options.Consistency == state.Strong
	}
	found, err := s.find(ctx, strong, bson.M{"_id": bson.M{"$in": keys}})
	if err != nil {
		return nil, err
	}
	items := make([]state.BulkGetResponse, len(found))
	for i, d := range found {
		items[i] = state.BulkGetResponse{Key: d.Key, ETag: &d.ETag, Metadata: d.metadata(), ContentType: d.contentType()}
		if items[i].Data, err = d.data(); err != nil {
			items[i].Error = err.Error()
		}
	}
	return items, nil
}

func (d *document) metadata() map[string]string {
	if d.Expires == nil {
		return nil
	}
	return map[string]string{state.GetRespMetaKeyTTLExpireTime: d.Expires.UTC().Format(time.RFC3339)}
}

// ListsByPrefix tells the building block which patterns KeysLike knows.
func (*store) ListsByPrefix() {}

// KeysLike implements state.KeysLiker for patterns that end with "%". The token is the last key of a page.
func (s *store) KeysLike(ctx context.Context, r *state.KeysLikeRequest) (*state.KeysLikeResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, s.listTimeout)
	defer cancel()
	prefix := strings.NewReplacer(`\\`, `\`, `\%`, `%`, `\_`, `_`).Replace(strings.TrimSuffix(r.Pattern, "%"))
	key, size := bson.M{"$regex": "^" + regexp.QuoteMeta(prefix)}, int(*r.PageSize)
	if r.ContinuationToken != nil {
		key["$gt"] = *r.ContinuationToken
	}
	found, err := s.find(ctx, true, bson.M{"_id": key}, options.Find().SetSort(bson.M{"_id": 1}).SetProjection(bson.M{"_id": 1}).SetLimit(int64(size)+1))
	if err != nil {
		return nil, err
	}
	page := new(state.KeysLikeResponse)
	if len(found) > size {
		found, page.ContinuationToken = found[:size], &found[size-1].Key
	}
	for _, d := range found {
		page.Keys = append(page.Keys, d.Key)
	}
	return page, nil
}
