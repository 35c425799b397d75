package vector

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/hyperdapr/dapr/pkg/blocks/retrieval"
	"github.com/hyperdapr/dapr/pkg/blocks/retrieval/filter"
	"github.com/hyperdapr/dapr/pkg/runtime/outbound"
	pb "github.com/hyperdapr/dapr/pkg/runtime/proto119"
)

// Query returns the closest records, the closest first.
func (b *Block) Query(ctx context.Context, in *pb.QueryVectorsRequestAlpha1) (*pb.QueryVectorsResponseAlpha1, error) {
	return with(b, in, func(s *store) (*pb.QueryVectorsResponseAlpha1, error) {
		if in.GetQuery() == nil {
			return nil, s.invalid(retrieval.Mistakef("query", `query is required, as in {"query": {"vector": {"values": [1, 0]}}}`))
		}
		q, m := readQuery("query", in.GetQuery())
		if m != nil {
			return nil, s.invalid(m)
		}
		results, err := s.query(ctx, opQuery, in.GetCollection(), []Query{q})
		if err != nil {
			return nil, err
		}
		if results[0].Err != nil {
			return nil, retrieval.FromDriver(results[0].Err)
		}
		return results[0].message(in.GetQuery(), new(ResponseSize))
	})
}

// BatchQuery runs queries that succeed or fail on their own.
func (b *Block) BatchQuery(ctx context.Context, in *pb.BatchQueryVectorsRequestAlpha1) (*pb.BatchQueryVectorsResponseAlpha1, error) {
	return with(b, in, func(s *store) (*pb.BatchQueryVectorsResponseAlpha1, error) {
		if m := retrieval.CheckCount("queries", len(in.GetQueries()), maxQueries); m != nil {
			return nil, s.invalid(m)
		}
		slots := make([]*pb.BatchQueryResultAlpha1, len(in.GetQueries()))
		var valid []Query
		var positions []int
		for i, given := range in.GetQueries() {
			q, m := readQuery(fmt.Sprintf("queries[%d]", i), given)
			if m != nil {
				slots[i] = failedSlot(s.invalid(m))
				continue
			}
			valid = append(valid, q)
			positions = append(positions, i)
		}
		if len(valid) == 0 {
			return &pb.BatchQueryVectorsResponseAlpha1{Results: slots}, nil
		}
		results, err := s.query(ctx, opBatchQuery, in.GetCollection(), valid)
		if err != nil {
			return nil, err
		}
		var size ResponseSize
		for n, i := range positions {
			if results[n].Err != nil {
				slots[i] = failedSlot(results[n].Err)
				continue
			}
			res, err := results[n].message(in.GetQueries()[i], &size)
			if err != nil {
				return nil, err
			}
			slots[i] = &pb.BatchQueryResultAlpha1{Result: &pb.BatchQueryResultAlpha1_Response{Response: res}}
		}
		return &pb.BatchQueryVectorsResponseAlpha1{Results: slots}, nil
	})
}

func failedSlot(err error) *pb.BatchQueryResultAlpha1 {
	return &pb.BatchQueryResultAlpha1{Result: &pb.BatchQueryResultAlpha1_Error{Error: statusOf(err)}}
}

func (s *store) query(ctx context.Context, op int, collection string, queries []Query) ([]Result, error) {
	results, err := outbound.Read(ctx, s.target, op, outbound.Sum(Result.size), func(ctx context.Context) ([]Result, error) { return s.Query(ctx, collection, queries) })
	return results, retrieval.FromDriver(err)
}

// readQuery checks what does not depend on the collection. field is the query's place in the request.
func readQuery(field string, given *pb.VectorQuery) (Query, *retrieval.Mistake) {
	q := Query{
		Values: given.GetVector().GetValues(), ByID: given.GetById(), Metric: given.GetMetric(),
		WithValues: given.GetIncludeValues(), WithPayload: given.GetIncludePayload(),
	}
	switch {
	case given.GetVector() == nil && q.ByID == "":
		return q, retrieval.Mistakef(field, "exactly one of vector or by_id must be set")
	case q.ByID != "":
		if m := retrieval.CheckName(field+".by_id", q.ByID, maxIDBytes); m != nil {
			return q, m
		}
	case len(q.Values) == 0:
		return q, retrieval.Mistakef(field+".vector.values", "the query's vector has no values")
	}
	if given.GetTopK() > MaxTopK {
		return q, retrieval.Mistakef(field+".top_k", "topK is %d: the limit is %d", given.GetTopK(), MaxTopK)
	}
	q.TopK = cmp.Or(int(given.GetTopK()), defaultTopK)
	if !isFinite(given.GetScoreThreshold()) {
		return q, retrieval.Mistakef(field+".score_threshold", "scoreThreshold is %v: it must be a finite number", given.GetScoreThreshold())
	}
	var err error
	if q.Filter, err = filter.Parse(retrieval.Object(given.GetFilter())); err != nil {
		return q, retrieval.Mistakef(field+".filter", "invalid filter: %v", err)
	}
	return q, checkMetric(field+".metric", q.Metric)
}

// message returns the response to a query, and adds its records to size.
func (r Result) message(q *pb.VectorQuery, size *ResponseSize) (*pb.QueryVectorsResponseAlpha1, error) {
	slices.SortFunc(r.Matches, func(a, b Match) int {
		return cmp.Or(compareScores(r.Metric, a.Score, b.Score), cmp.Compare(a.ID, b.ID))
	})
	res := &pb.QueryVectorsResponseAlpha1{Metric: r.Metric}
	for _, match := range r.Matches {
		if q.ScoreThreshold != nil && compareScores(r.Metric, match.Score, q.GetScoreThreshold()) > 0 {
			break
		}
		record, err := match.message(q.GetIncludeValues(), q.GetIncludePayload(), size)
		if err != nil {
			return nil, retrieval.FromDriver(err)
		}
		res.Matches = append(res.Matches, &pb.VectorMatch{Record: record, Score: match.Score})
	}
	return res, nil
}

func (r Result) size() int { return outbound.Sum(Match.size)(r.Matches) }
