package vector

import (
	"context"

	"github.com/hyperdapr/dapr/pkg/blocks/retrieval"
	"github.com/hyperdapr/dapr/pkg/runtime/outbound"
	pb "github.com/hyperdapr/dapr/pkg/runtime/proto119"
)

// list returns a page of whole records, in the driver's order.
func (b *Block) list(ctx context.Context, in *pb.ListVectorsRequestAlpha1) (*pb.ListVectorsResponseAlpha1, error) {
	return with(b, in, func(s *store) (*pb.ListVectorsResponseAlpha1, error) {
		scope := s.name + "/" + in.GetCollection()
		cursor, m := retrieval.Cursor(in.GetContinuationToken(), scope)
		if m != nil {
			return nil, s.invalid(m)
		}
		type page struct {
			records []Record
			next    string
		}
		found, err := outbound.Call(ctx, s.target, opList, func(ctx context.Context) (p page, err error) {
			p.records, p.next, err = s.List(ctx, in.GetCollection(), cursor, retrieval.PageSize(in.GetPageSize()))
			return p, err
		})
		if err != nil {
			return nil, retrieval.FromDriver(err)
		}
		res := new(pb.ListVectorsResponseAlpha1)
		if found.next != "" {
			res.ContinuationToken = new(retrieval.Token(found.next, scope))
		}
		var size ResponseSize
		for _, r := range found.records {
			record, err := r.message(true, true, &size)
			if err != nil {
				return nil, retrieval.FromDriver(err)
			}
			res.Records = append(res.Records, record)
		}
		return res, nil
	})
}
