package vector

import (
	"context"
	"fmt"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/structpb"

	"github.com/hyperdapr/dapr/pkg/blocks/retrieval"
	"github.com/hyperdapr/dapr/pkg/runtime/outbound"
	pb "github.com/hyperdapr/dapr/pkg/runtime/proto119"
)

// Upsert adds or replaces records. An invalid one is a failed item, and the others are written.
func (b *Block) Upsert(ctx context.Context, in *pb.UpsertVectorsRequestAlpha1) (*pb.UpsertVectorsResponseAlpha1, error) {
	res, err := with(b, in, func(s *store) (*pb.UpsertVectorsResponseAlpha1, error) { return s.upsert(ctx, in) })
	change := retrieval.Change{Store: in.GetStoreName(), Collection: in.GetCollection(), Operation: retrieval.OpWrite, IDs: retrieval.IDs(in.GetRecords())}
	b.rejections.Record(change, res.GetFailedItems(), err)
	return res, err
}

func (s *store) upsert(ctx context.Context, in *pb.UpsertVectorsRequestAlpha1) (*pb.UpsertVectorsResponseAlpha1, error) {
	if m := retrieval.CheckCount("records", len(in.GetRecords()), maxRecords); m != nil {
		return nil, s.invalid(m)
	}
	records, failed, m := retrieval.Sift(ctx, "records", in.GetRecords(), maxIDBytes, readRecord)
	if m != nil {
		return nil, s.invalid(m)
	}
	written, err := s.write(ctx, opUpsert, in.GetOptions(), len(records) > 0, func(ctx context.Context, w retrieval.Write) (Written, error) {
		return s.Upsert(ctx, in.GetCollection(), records, w)
	})
	if err != nil {
		return nil, err
	}
	for _, f := range written.Failed {
		failed = append(failed, &pb.FailedItem{Id: f.ID, Error: statusOf(f.Err)})
	}
	return &pb.UpsertVectorsResponseAlpha1{Ack: retrieval.Ack(written.Queued), FailedItems: failed}, nil
}

// Delete deletes those of the records that exist, or all that pass a filter.
func (b *Block) Delete(ctx context.Context, in *pb.DeleteVectorsRequestAlpha1) (*pb.DeleteVectorsResponseAlpha1, error) {
	res, err := with(b, in, func(s *store) (*pb.DeleteVectorsResponseAlpha1, error) { return s.deleteRecords(ctx, in) })
	b.rejections.Record(retrieval.Change{Store: in.GetStoreName(), Collection: in.GetCollection(), Operation: retrieval.OpDelete, IDs: in.GetIds()}, nil, err)
	return res, err
}

func (s *store) deleteRecords(ctx context.Context, in *pb.DeleteVectorsRequestAlpha1) (*pb.DeleteVectorsResponseAlpha1, error) {
	ids, m := readIDs(in.GetIds())
	if m != nil {
		return nil, s.invalid(m)
	}
	f, m := retrieval.ReadDeleteFilter(in.GetFilter(), len(ids))
	if m != nil {
		return nil, s.invalid(m)
	}
	written, err := s.write(ctx, opDelete, in.GetOptions(), f != nil || len(ids) > 0, func(ctx context.Context, w retrieval.Write) (Written, error) {
		if f != nil {
			return s.DeleteMatching(ctx, in.GetCollection(), f, w)
		}
		return s.Delete(ctx, in.GetCollection(), ids, w)
	})
	if err != nil {
		return nil, err
	}
	return &pb.DeleteVectorsResponseAlpha1{Ack: retrieval.Ack(written.Queued)}, nil
}

// write checks the options, and calls the driver for as long as there is work.
func (s *store) write(ctx context.Context, op int, options *pb.IndexingOptionsAlpha1, hasWork bool, do func(context.Context, retrieval.Write) (Written, error)) (Written, error) {
	w, m := retrieval.ReadOptions(ctx, options, s.target)
	if m != nil {
		return Written{}, s.invalid(m)
	}
	var all Written
	for hasWork {
		step := w // an attempt that has timed out may still read it
		written, err := retrieval.CallWrite(ctx, s.target, op, step, func(ctx context.Context) (Written, error) { return do(ctx, step) })
		if err != nil {
			return Written{}, err
		}
		all = Written{Queued: all.Queued || written.Queued, Failed: written.Failed}
		hasWork, w.Resume = written.More, written.Resume
	}
	return all, nil
}

// Get returns those of the records that exist, each once, in the order of the request.
func (b *Block) Get(ctx context.Context, in *pb.GetVectorsRequestAlpha1) (*pb.GetVectorsResponseAlpha1, error) {
	return with(b, in, func(s *store) (*pb.GetVectorsResponseAlpha1, error) {
		ids, m := readIDs(in.GetIds())
		if m != nil {
			return nil, s.invalid(m)
		}
		found, err := outbound.Read(ctx, s.target, opGet, outbound.Sum(Record.size), func(ctx context.Context) ([]Record, error) {
			return s.Get(ctx, in.GetCollection(), ids, in.GetIncludeValues())
		})
		if err != nil {
			return nil, retrieval.FromDriver(err)
		}
		var size ResponseSize
		byID := make(map[string]*pb.VectorRecord, len(found))
		for _, r := range found {
			if byID[r.ID], err = r.message(in.GetIncludeValues(), true, &size); err != nil {
				return nil, retrieval.FromDriver(err)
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
func readIDs(given []string) (ids []string, m *retrieval.Mistake) {
	if m := retrieval.CheckCount("ids", len(given), maxRecords); m != nil {
		return nil, m
	}
	seen := make(map[string]bool, len(given))
	for _, id := range given {
		if m := retrieval.CheckName("ids", id, maxIDBytes); m != nil {
			return nil, m
		}
		if !seen[id] {
			seen[id] = true
			ids = append(ids, id)
		}
	}
	return ids, nil
}

func readRecord(given *pb.VectorRecord) (Record, error) {
	r := Record{ID: given.GetId(), Values: given.GetValues(), Payload: given.GetPayload()}
	if given.GetMetadata() == nil {
		return r, nil
	}
	r.Metadata = retrieval.Object(given.GetMetadata())
	if err := retrieval.CheckObject(r.Metadata); err != nil {
		return r, retrieval.Mistakef("records.metadata", "the metadata of the record %q: %v", r.ID, err)
	}
	return r, nil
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

func (r Record) size() int { return len(r.Payload) + 4*len(r.Values) }
