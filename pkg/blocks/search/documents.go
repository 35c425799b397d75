package search

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"unicode/utf8"

	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/blocks/retrieval"
	"github.com/hyperdapr/dapr/pkg/runtime/outbound"
	"github.com/hyperdapr/dapr/pkg/runtime/proto119"
)

func (b *Block) indexDocuments(ctx context.Context, in *proto119.IndexDocumentsRequestAlpha1) (*proto119.IndexDocumentsResponseAlpha1, error) {
	out, err := operation(b, (*store).indexDocuments)(ctx, in)
	change := retrieval.Change{Store: in.GetStoreName(), Collection: in.GetIndex(), Operation: retrieval.OpWrite, IDs: retrieval.IDs(in.GetDocuments())}
	b.rejections.Record(change, out.GetFailedItems(), err)
	return out, err
}

func (s *store) indexDocuments(ctx context.Context, in *proto119.IndexDocumentsRequestAlpha1) (*proto119.IndexDocumentsResponseAlpha1, error) {
	if m := retrieval.CheckCount("documents", len(in.GetDocuments()), maxBatch); m != nil {
		return nil, s.invalid(m)
	}
	w, mistake := retrieval.ReadOptions(ctx, in.GetOptions(), s.target)
	if mistake != nil {
		return nil, s.invalid(mistake)
	}
	documents, failed, mistake := retrieval.Sift(ctx, "documents", in.GetDocuments(), maxIDBytes, decode)
	if mistake != nil {
		return nil, s.invalid(mistake)
	}
	out := &proto119.IndexDocumentsResponseAlpha1{Ack: retrieval.Ack(false), FailedItems: failed}
	if len(documents) == 0 {
		return out, nil
	}
	written, err := retrieval.CallWrite(ctx, s.target, opIndexDocuments, w, func(ctx context.Context) (Written, error) {
		return s.Put(ctx, in.GetIndex(), documents, w)
	})
	for _, d := range documents {
		if failure := written.Failed[d.ID]; failure != nil {
			out.FailedItems = append(out.FailedItems, &proto119.FailedItem{Id: d.ID, Error: status.Convert(failure).Proto()})
		}
	}
	out.Ack = retrieval.Ack(written.Queued)
	return out, err
}

func decode(given *proto119.SearchDocument) (Document, error) {
	d := Document{ID: given.GetId(), Content: given.GetContent(), Metadata: given.GetMetadata()}
	size := len(d.Content)
	for key, value := range d.Metadata {
		size += len(key) + len(value)
	}
	if size > maxDocumentBytes {
		return d, fmt.Errorf("content and metadata have %d bytes, and the limit is %d: split the document", size, maxDocumentBytes)
	}
	err := json.Unmarshal(d.Content, &d.Fields)
	_, isOtherJSON := errors.AsType[*json.UnmarshalTypeError](err)
	switch {
	case d.Fields == nil && (err == nil || isOtherJSON):
		return d, errors.New("content must be a JSON object")
	case err != nil:
		return d, fmt.Errorf("content must be a JSON object: %.200s", err.Error())
	case !utf8.Valid(d.Content):
		return d, errors.New("content must be UTF-8")
	}
	return d, retrieval.CheckObject(d.Fields)
}

func (s *store) checkIDs(ids []string) error {
	if m := retrieval.CheckCount("ids", len(ids), maxBatch); m != nil {
		return s.invalid(m)
	}
	for _, id := range ids {
		if m := retrieval.CheckName("ids", id, maxIDBytes); m != nil {
			return s.invalid(m)
		}
	}
	return nil
}

func (s *store) getDocuments(ctx context.Context, in *proto119.GetDocumentsRequestAlpha1) (*proto119.GetDocumentsResponseAlpha1, error) {
	out := new(proto119.GetDocumentsResponseAlpha1)
	if err := s.checkIDs(in.GetIds()); err != nil || len(in.GetIds()) == 0 {
		return out, err
	}
	documents, err := outbound.Read(ctx, s.target, opGetDocuments, outbound.Sum(Document.size), func(ctx context.Context) ([]Document, error) {
		return s.Get(ctx, in.GetIndex(), in.GetIds())
	})
	if err != nil {
		return nil, retrieval.FromDriver(err)
	}
	found := make(map[string]Document, len(documents))
	for _, d := range documents {
		found[d.ID] = d
	}
	for _, id := range in.GetIds() {
		if d, ok := found[id]; ok {
			out.Documents = append(out.Documents, d.message(in.GetIncludeContent()))
			delete(found, id) // a repeated ID must not multiply the response
		}
	}
	return out, nil
}

func (d *Document) message(withContent bool) *proto119.SearchDocument {
	m := &proto119.SearchDocument{Id: d.ID, Metadata: d.Metadata}
	if withContent {
		m.Content = d.Content
	}
	return m
}

func (b *Block) deleteDocuments(ctx context.Context, in *proto119.DeleteDocumentsRequestAlpha1) (*proto119.DeleteDocumentsResponseAlpha1, error) {
	out, err := operation(b, (*store).deleteDocuments)(ctx, in)
	b.rejections.Record(retrieval.Change{Store: in.GetStoreName(), Collection: in.GetIndex(), Operation: retrieval.OpDelete, IDs: in.GetIds()}, nil, err)
	return out, err
}

func (s *store) deleteDocuments(ctx context.Context, in *proto119.DeleteDocumentsRequestAlpha1) (*proto119.DeleteDocumentsResponseAlpha1, error) {
	w, mistake := retrieval.ReadOptions(ctx, in.GetOptions(), s.target)
	if mistake != nil {
		return nil, s.invalid(mistake)
	}
	f, mistake := retrieval.ReadDeleteFilter(in.GetFilter(), len(in.GetIds()))
	if mistake != nil {
		return nil, s.invalid(mistake)
	}
	err := s.checkIDs(in.GetIds())
	queued := false
	for more := f != nil || len(in.GetIds()) > 0; more && err == nil; {
		step := w // an attempt that has timed out may still read it
		var written Written
		written, err = retrieval.CallWrite(ctx, s.target, opDeleteDocuments, step, func(ctx context.Context) (Written, error) {
			if f != nil {
				return s.DeleteMatching(ctx, in.GetIndex(), f, step)
			}
			return s.Delete(ctx, in.GetIndex(), in.GetIds(), step)
		})
		more, w.Resume = written.More, written.Resume
		queued = queued || written.Queued
	}
	return &proto119.DeleteDocumentsResponseAlpha1{Ack: retrieval.Ack(queued)}, err
}

func (d Document) size() int { return len(d.Content) }
