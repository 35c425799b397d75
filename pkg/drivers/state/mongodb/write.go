package mongodb

import (
	"context"
	"errors"
	"fmt"

	"github.com/dapr/components-contrib/state"
	"github.com/dapr/components-contrib/state/utils"
	"github.com/google/uuid"
	"go.mongodb.org/mongo-driver/bson"
	"go.mongodb.org/mongo-driver/mongo"
	"go.mongodb.org/mongo-driver/mongo/options"

	"github.com/hyperdapr/dapr/pkg/blocks/state/driver"
)

// maxDocument is the limit of the server for a document, in bytes.
const maxDocument = 16 << 20

// fieldsOf returns the fields that a write sets.
func fieldsOf(r *state.SetRequest, etag string) (bson.M, error) {
	seconds, err := utils.ParseTTL64(r.Metadata)
	if err != nil {
		return nil, err
	}
	if data, ok := r.Value.([]byte); ok && len(data) >= maxDocument {
		return nil, driver.KeyErrorf("a key and its value must have less than %d bytes together, and the value has %d", maxDocument, len(data))
	}
	value, exact := encode(r.Value)
	// The update is a pipeline, so that the server's clock decides about expiry.
	fields := bson.M{"value": bson.M{"$literal": value}, "_etag": etag, "_ttl": nil, exactField: "$$REMOVE"}
	if seconds != nil && *seconds >= 0 {
		fields["_ttl"] = bson.M{"$add": bson.A{"$$NOW", *seconds * 1000}}
	}
	if exact != nil {
		fields[exactField] = bson.M{"$literal": exactValue{ETag: etag, JSON: exact}}
	}
	return fields, nil
}

// Set implements state.Store.
func (s *store) Set(ctx context.Context, r *state.SetRequest) error {
	etag := uuid.NewString()
	fields, err := fieldsOf(r, etag)
	if err != nil {
		return err
	}
	filter := bson.M{"_id": r.Key}
	switch {
	case r.HasETag():
		filter = bson.M{"_id": r.Key, "_etag": *r.ETag, "$expr": alive()}
	case r.Options.Concurrency == state.FirstWrite:
		// The filter of an upsert cannot use the server's clock.
		if _, err := s.collection.DeleteOne(ctx, bson.M{"_id": r.Key, "$expr": bson.M{"$not": bson.A{alive()}}}); err != nil {
			return err
		}
		filter["_etag"] = etag // matches no document, so the server inserts one
	}
	result, err := s.collection.UpdateOne(ctx, filter, bson.A{bson.M{"$set": fields}}, options.Update().SetUpsert(!r.HasETag()))
	if mongo.IsDuplicateKeyError(err) || err == nil && r.HasETag() && result.MatchedCount == 0 {
		return state.NewETagError(state.ETagMismatch, nil)
	}
	return err
}

// Delete implements state.Store.
func (s *store) Delete(ctx context.Context, r *state.DeleteRequest) error {
	filter := bson.M{"_id": r.Key}
	if r.HasETag() {
		filter = bson.M{"_id": r.Key, "_etag": *r.ETag, "$expr": alive()}
	}
	result, err := s.collection.DeleteOne(ctx, filter)
	if err == nil && r.HasETag() && result.DeletedCount == 0 {
		return state.NewETagError(state.ETagMismatch, nil)
	}
	return err
}

// Multi implements state.TransactionalStore.
func (s *store) Multi(ctx context.Context, r *state.TransactionalStateRequest) error {
	session, err := s.client.StartSession()
	if err != nil {
		return err
	}
	defer session.EndSession(ctx)
	_, err = session.WithTransaction(ctx, func(ctx mongo.SessionContext) (_ any, err error) {
		for _, o := range r.Operations {
			switch o := o.(type) {
			case state.SetRequest:
				err = s.Set(ctx, &o)
			case state.DeleteRequest:
				err = s.Delete(ctx, &o)
			}
			if err != nil {
				break
			}
		}
		return nil, err
	}, s.transaction)

	const illegalOperation = 20
	if e, ok := errors.AsType[mongo.ServerError](err); ok && e.HasErrorCode(illegalOperation) {
		return fmt.Errorf("transactions need a replica set; a single server can be one if you start it with --replSet: %w", err)
	}
	return err
}

// UniqueETags tells the building block that no ETag comes back: each is random.
func (*store) UniqueETags() map[string]string { return nil }

// ReportsConflicts tells the building block that each conflict is an ETagError.
func (*store) ReportsConflicts() {}

// CheckWrite implements driver.WriteChecker.
func (*store) CheckWrite(_ context.Context, r *state.SetRequest) error {
	fields, err := fieldsOf(r, uuid.Nil.String())
	if err != nil {
		return err
	}
	fields["_id"] = r.Key
	encoded, err := bson.Marshal(fields)
	if len(encoded) > maxDocument {
		return driver.KeyErrorf("a document must have at most %d bytes, and this one has %d", maxDocument, len(encoded))
	}
	return err
}
