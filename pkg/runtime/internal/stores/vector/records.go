package vector

import (
	"context"
	"fmt"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/structpb"

	pb "github.com/hyperdapr/dapr/pkg/runtime/internal/api/proto119"
	"github.com/hyperdapr/dapr/pkg/runtime/internal/stores/storeapi"
	"github.com/hyperdapr/dapr/pkg/runtime/outbound"
)

// Upsert adds or replaces records. One whose vector does not fit the collection is a failed item, and the others are
// written.
func (b *Block) Upsert(ctx context.Context, in *pb.UpsertVectorsRequestAlpha1) (*pb.UpsertVectorsResponseAlpha1, error) {
	return with(b, in, func(s *store) (*pb.UpsertVectorsResponseAlpha1, error) {
		records, m := readRecords(in.GetRecords())
		if m != nil {
			return nil, s.invalid(m)
		}
		written, err := s.write(ctx, opUpsert, in.GetOptions(), len(records), func(ctx context.Context, w storeapi.Write) (Written, error) {
			return s.Upsert(ctx, in.GetCollection(), records, w)
		})
		if err != nil {
			return nil, err
		}
		res := &pb.UpsertVectorsResponseAlpha1{Ack: storeapi.Ack(written.Queued)}
		for _, f := range written.Failed {
			res.FailedItems = append(res.FailedItems, &pb.FailedItem{Id: f.ID, Error: statusOf(f.Err)})
		}
		return res, nil
	})
}

// Delete deletes those of the records that exist.
func (b *Block) Delete(ctx context.Context, in *pb.DeleteVectorsRequestAlpha1) (*pb.DeleteVectorsResponseAlpha1, error) {
	return with(b, in, func(s *store) (*pb.DeleteVectorsResponseAlpha1, error) {
		ids, m := readIDs(in.GetIds())
		if m != nil {
			return nil, s.invalid(m)
		}
		written, err := s.write(ctx, opDelete, in.GetOptions(), len(ids), func(ctx context.Context, w storeapi.Write) (Written, error) {
			return s.Delete(ctx, in.GetCollection(), ids, w)
		})
		if err != nil {
			return nil, err
		}
		return &pb.DeleteVectorsResponseAlpha1{Ack: storeapi.Ack(written.Queued)}, nil
	})
}

// write checks the options, and calls the driver unless there are no items.
func (s *store) write(ctx context.Context, op int, options *pb.IndexingOptionsAlpha1, items int, do func(context.Context, storeapi.Write) (Written, error)) (Written, error) {
	w, m := storeapi.ReadOptions(ctx, options, s.target)
	if m != nil {
		return Written{}, s.invalid(m)
	}
	if items == 0 {
		return Written{}, nil
	}
	return storeapi.CallWrite(ctx, s.target, op, w, func(ctx context.Context) (Written, error) { return do(ctx, w) })
}

// Get returns those of the records that exist, each once, in the order of the request.
func (b *Block) Get(ctx context.Context, in *pb.GetVectorsRequestAlpha1) (*pb.GetVectorsResponseAlpha1, error) {
	return with(b, in, func(s *store) (*pb.GetVectorsResponseAlpha1, error) {
		ids, m := readIDs(in.GetIds())
		if m != nil {
			return nil, s.invalid(m)
		}
		found, err := outbound.Call(ctx, s.target, opGet, func(ctx context.Context) ([]Record, error) {
			return s.Get(ctx, in.GetCollection(), ids, in.GetIncludeValues())
		})
		if err != nil {
			return nil, storeapi.FromDriver(err)
		}
		var size ResponseSize
		byID := make(map[string]*pb.VectorRecord, len(found))
		for _, r := range found {
			if byID[r.ID], err = r.message(in.GetIncludeValues(), true, &size); err != nil {
				return nil, storeapi.FromDriver(err)
			}
		}
		res := new(pb.GetVectorsResponseAlpha1)
		for _, id := range ids {
			if r, ok := byID[id]; ok {
				res.Records = append(res.Records, r)
			}
		}
		return res, nil
	})
}

// readIDs returns each ID once.
func readIDs(given []string) (ids []string, m *storeapi.Mistake) {
	if m := storeapi.CheckCount("ids", len(given), MaxRecords); m != nil {
		return nil, m
	}
	seen := make(map[string]bool, len(given))
	for _, id := range given {
		if m := storeapi.CheckName("ids", id, MaxIDBytes); m != nil {
			return nil, m
		}
		if !seen[id] {
			seen[id] = true
			ids = append(ids, id)
		}
	}
	return ids, nil
}

func readRecords(given []*pb.VectorRecord) ([]Record, *storeapi.Mistake) {
	if m := storeapi.CheckCount("records", len(given), MaxRecords); m != nil {
		return nil, m
	}
	records := make([]Record, len(given))
	seen := make(map[string]bool, len(given))
	for i, r := range given {
		if m := storeapi.CheckName("records.id", r.GetId(), MaxIDBytes); m != nil {
			return nil, m
		}
		if seen[r.GetId()] {
			return nil, storeapi.Mistakef("records.id", "two records have the id %q: send each only once", r.GetId())
		}
		seen[r.GetId()] = true
		records[i] = Record{ID: r.GetId(), Values: r.GetValues(), Payload: r.GetPayload()}
		if r.GetMetadata() == nil {
			continue
		}
		records[i].Metadata = storeapi.Object(r.GetMetadata())
		if err := storeapi.CheckObject(records[i].Metadata); err != nil {
			return nil, storeapi.Mistakef("records.metadata", "the metadata of the record %q: %v", r.GetId(), err)
		}
	}
	return records, nil
}

// message returns the record for a response, and adds it to the size of that.
func (r Record) message(withValues, withPayload bool, size *ResponseSize) (m *pb.VectorRecord, err error) {
	m = &pb.VectorRecord{Id: r.ID}
	if withValues {
		m.Values = r.Values
	}
	if withPayload {
		m.Payload = r.Payload
	}
	if r.Metadata != nil {
		if m.Metadata, err = structpb.NewStruct(r.Metadata); err != nil {
			return nil, fmt.Errorf("the stored metadata of the record %q: %w", r.ID, err)
		}
	}
	return m, size.Add(proto.Size(m))
}
