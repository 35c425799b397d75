package mongodb

import (
	"context"
	"errors"
	"time"

	"github.com/dapr/components-contrib/state"
	"github.com/google/uuid"
	"go.mongodb.org/mongo-driver/bson"
	"go.mongodb.org/mongo-driver/mongo"
	"go.mongodb.org/mongo-driver/mongo/options"
)

// bulk collects the writes of one round trip.
type bulk struct {
	keys   []string
	writes []mongo.WriteModel
	errs   []error
}

func (b *bulk) add(key string, write mongo.WriteModel) {
	b.keys = append(b.keys, key)
	b.writes = append(b.writes, write)
}

// update sets the fields of a document if the condition, which may be nil, is true. The server only counts the updates
// of a batch whose filters match nothing, but it names those that fail. So a false condition tries to change the _id.
func (b *bulk) update(key string, fields, condition bson.M) {
	if condition != nil {
		fields["_id"] = bson.M{"$cond": bson.A{condition, "$_id", nil}}
	}
	b.add(key, mongo.NewUpdateOneModel().SetFilter(bson.M{"_id": key}).SetUpdate(bson.A{bson.M{"$set": fields}}).SetUpsert(true))
}

// send executes the writes, and adds an error for each that fails. Its own error is about all of them.
func (b *bulk) send(ctx context.Context, collection *mongo.Collection) error {
	keys, writes := b.keys, b.writes
	b.keys, b.writes = nil, nil
	if len(writes) == 0 {
		return nil
	}
	_, err := collection.BulkWrite(ctx, writes, options.BulkWrite().SetOrdered(false))
	failure, ok := errors.AsType[mongo.BulkWriteException](err)
	if !ok {
		return err
	}
	if failure.WriteConcernError != nil {
		return failure.WriteConcernError
	}
	for _, e := range failure.WriteErrors {
		const immutableField = 66
		var cause error = e.WriteError
		if e.Code == immutableField || mongo.IsDuplicateKeyError(cause) {
			cause = state.NewETagError(state.ETagMismatch, nil)
		}
		b.errs = append(b.errs, state.NewBulkStoreError(keys[e.Index], cause))
	}
	return nil
}

func hasETag(etag string) bson.M {
	return bson.M{"$and": bson.A{bson.M{"$eq": bson.A{"$_etag", bson.M{"$literal": etag}}}, alive()}}
}

// BulkSet implements state.BulkStore. No key may come twice.
func (s *store) BulkSet(ctx context.Context, requests []state.SetRequest, _ state.BulkStoreOpts) error {
	var b bulk
	for i := range requests {
		r := &requests[i]
		fields, err := fieldsOf(r, uuid.NewString())
		switch {
		case err != nil:
			b.errs = append(b.errs, state.NewBulkStoreError(r.Key, err))
		case r.HasETag():
			b.update(r.Key, fields, hasETag(*r.ETag))
		case r.Options.Concurrency == state.FirstWrite:
			b.update(r.Key, fields, bson.M{"$or": bson.A{isOfType("$value", "missing"), bson.M{"$not": bson.A{alive()}}}})
		default:
			b.update(r.Key, fields, nil)
		}
	}
	if err := b.send(ctx, s.collection); err != nil {
		return err
	}
	return errors.Join(b.errs...)
}

// BulkDelete implements state.BulkStore. A delete cannot fail for its condition. So the values with an etag first
// expire, by updates that can.
func (s *store) BulkDelete(ctx context.Context, requests []state.DeleteRequest, o state.BulkStoreOpts) error {
	if len(requests) == 1 {
		return state.DoBulkSetDelete(ctx, requests, s.Delete, o)
	}
	var b bulk
	expired := uuid.NewString()
	for _, r := range requests {
		if r.HasETag() {
			b.update(r.Key, bson.M{"_etag": expired, "_ttl": time.Unix(0, 0)}, hasETag(*r.ETag))
		}
	}
	if err := b.send(ctx, s.collection); err != nil {
		return err
	}
	for _, r := range requests {
		filter := bson.M{"_id": r.Key}
		if r.HasETag() {
			filter["_etag"] = expired
		}
		b.add(r.Key, mongo.NewDeleteOneModel().SetFilter(filter))
	}
	if err := b.send(ctx, s.collection); err != nil {
		return err
	}
	return errors.Join(b.errs...)
}
