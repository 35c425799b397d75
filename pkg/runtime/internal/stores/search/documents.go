package search

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"unicode/utf8"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/runtime/internal/api/proto119"
	"github.com/hyperdapr/dapr/pkg/runtime/internal/stores/storeapi"
	"github.com/hyperdapr/dapr/pkg/runtime/outbound"
)

func (s *store) indexDocuments(ctx context.Context, in *proto119.IndexDocumentsRequestAlpha1) (*proto119.IndexDocumentsResponseAlpha1, error) {
	if m := storeapi.CheckCount("documents", len(in.GetDocuments()), maxBatch); m != nil {
		return nil, s.invalid(m)
	}
	w, mistake := storeapi.ReadOptions(ctx, in.GetOptions(), s.target)
	if mistake != nil {
		return nil, s.invalid(mistake)
	}
	out := &proto119.IndexDocumentsResponseAlpha1{Ack: storeapi.Ack(false)}
	var documents []Document
	seen := make(map[string]bool)
	for _, given := range in.GetDocuments() {
		id := given.GetId()
		if m := storeapi.CheckName("documents.id", id, maxIDBytes); m != nil {
			return nil, s.invalid(m)
		}
		if seen[id] {
			return nil, s.invalid(storeapi.Mistakef("documents.id", "documents.id %q is in the request twice", id))
		}
		seen[id] = true
		if d, err := decode(given); err != nil {
			out.FailedItems = append(out.FailedItems, &proto119.FailedItem{Id: id, Error: status.New(codes.InvalidArgument, err.Error()).Proto()})
		} else {
			documents = append(documents, d)
		}
	}
	if len(documents) == 0 {
		return out, nil
	}
	written, err := storeapi.CallWrite(ctx, s.target, opIndexDocuments, w, func(ctx context.Context) (Written, error) {
		return s.Put(ctx, in.GetIndex(), documents, w)
	})
	for _, d := range documents {
		if failure := written.Failed[d.ID]; failure != nil {
			out.FailedItems = append(out.FailedItems, &proto119.FailedItem{Id: d.ID, Error: status.Convert(failure).Proto()})
		}
	}
	out.Ack = storeapi.Ack(written.Queued)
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
	return d, storeapi.CheckObject(d.Fields)
}

func (s *store) checkIDs(ids []string) error {
	if m := storeapi.CheckCount("ids", len(ids), maxBatch); m != nil {
		return s.invalid(m)
	}
	for _, id := range ids {
		if m := storeapi.CheckName("ids", id, maxIDBytes); m != nil {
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
	documents, err := outbound.Call(ctx, s.target, opGetDocuments, func(ctx context.Context) ([]Document, error) {
		return s.Get(ctx, in.GetIndex(), in.GetIds())
	})
	if err != nil {
		return nil, storeapi.FromDriver(err)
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

func (s *store) deleteDocuments(ctx context.Context, in *proto119.DeleteDocumentsRequestAlpha1) (*proto119.DeleteDocumentsResponseAlpha1, error) {
	w, mistake := storeapi.ReadOptions(ctx, in.GetOptions(), s.target)
	if mistake != nil {
		return nil, s.invalid(mistake)
	}
	var written Written
	err := s.checkIDs(in.GetIds())
	if err == nil && len(in.GetIds()) > 0 {
		written, err = storeapi.CallWrite(ctx, s.target, opDeleteDocuments, w, func(ctx context.Context) (Written, error) {
			return s.Delete(ctx, in.GetIndex(), in.GetIds(), w)
		})
	}
	return &proto119.DeleteDocumentsResponseAlpha1{Ack: storeapi.Ack(written.Queued)}, err
}
