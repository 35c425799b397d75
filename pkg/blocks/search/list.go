package search

import (
	"context"

	"github.com/hyperdapr/dapr/pkg/blocks/retrieval"
	"github.com/hyperdapr/dapr/pkg/runtime/outbound"
	"github.com/hyperdapr/dapr/pkg/runtime/proto119"
)

func (s *store) listDocuments(ctx context.Context, in *proto119.ListDocumentsRequestAlpha1) (*proto119.ListDocumentsResponseAlpha1, error) {
	scope := s.name + "/" + in.GetIndex()
	cursor, mistake := retrieval.Cursor(in.GetContinuationToken(), scope)
	if mistake != nil {
		return nil, s.invalid(mistake)
	}
	out, err := outbound.Call(ctx, s.target, opListDocuments, func(ctx context.Context) (*proto119.ListDocumentsResponseAlpha1, error) {
		documents, next, err := s.List(ctx, in.GetIndex(), cursor, retrieval.PageSize(in.GetPageSize()))
		out := new(proto119.ListDocumentsResponseAlpha1)
		if next != "" {
			out.ContinuationToken = new(retrieval.Token(next, scope))
		}
		for _, d := range documents {
			out.Documents = append(out.Documents, d.message(true))
		}
		return out, err
	})
	return out, retrieval.FromDriver(err)
}
