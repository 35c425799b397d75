package sqlsearch

import (
	"context"
	"errors"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/blocks/search"
	"github.com/hyperdapr/dapr/pkg/drivers/search/inverted"
	"github.com/hyperdapr/dapr/pkg/runtime/proto119"
)

const (
	// maxCounted is where a count that must visit documents stops.
	maxCounted = 1000
	// A query waits this often and this long for the index to catch up with an older sidecar's writes.
	catchUps       = 3
	catchUpTimeout = time.Second
)

// errBehind says that the inverted index lacks documents, or has outdated ones.
var errBehind = status.Error(codes.Unavailable, "the index is being rebuilt: try again later")

// Search implements search.Driver. While the inverted index lacks documents, the legacy tokens find them.
func (s *Store) Search(ctx context.Context, index string, q search.Query) (page search.Page, err error) {
	if q.Native != nil {
		return page, status.Error(codes.InvalidArgument, "this search store has no native queries: use text and filter")
	}
	var marks highlighter
	read := func(asItIs bool) error {
		return s.db.Read(ctx, index, func(t Tables) (err error) {
			page, marks, err = s.query(ctx, t, q, asItIs)
			return err
		})
	}
	err = read(s.background.has(index))
	for attempt := 1; errors.Is(err, errBehind) && attempt <= catchUps; attempt++ {
		limited, cancel := context.WithTimeout(ctx, catchUpTimeout)
		current, failure := s.catchUp(limited, index, inline)
		cancel()
		if !current || failure != nil { // the rebuild reports a failure that lasts
			s.maintain(ctx, index)
			attempt = catchUps
		}
		err = read(attempt == catchUps)
	}
	if err == nil {
		err = marks.apply(ctx, page.Hits, q.HighlightFields)
	}
	return page, err
}

// query returns errBehind if the index should catch up first. With asItIs, it makes do with what the index has.
func (s *Store) query(ctx context.Context, t Tables, q search.Query, asItIs bool) (page search.Page, marks highlighter, _ error) {
	settings, err := t.Info().settings()
	if err != nil {
		return page, marks, err
	}
	marks.analyzer = settings.analyzer
	fields, err := settings.fields(q.SearchFields)
	if err != nil {
		return page, marks, err
	}
	hasText := strings.TrimSpace(q.Text) != ""
	selection := Selection{Filter: q.Filter, Sort: q.Sort, Offset: q.Offset, Limit: q.Limit + 1}
	ix, current, err := open(ctx, t)
	var matches *inverted.Matches
	switch {
	case err != nil:
	case current && ix.IsOutdated() && !asItIs:
		err = errBehind
	case current:
		matches, err = ix.Search(ctx, inverted.Query{Text: q.Text, Fields: fields, Filter: q.Filter, All: s.MatchAll})
	case !hasText:
	case t.Info().LegacyOnly, asItIs && t.Info().Version == LegacyVersion:
		selection.Fields = fields
		selection.Words, err = LegacyWords(q.Text)
		if err == nil && len(selection.Words) == 0 {
			return newPage(q, nil, 0, true), marks, nil
		}
		marks.addWords(q.Text)
	default:
		err = errBehind
	}
	if err != nil {
		return page, marks, err
	}
	if matches != nil {
		marks.stems = matches.Stems
	}
	page, err = find(ctx, t, q, selection, matches)
	if matches != nil && matches.Incomplete {
		page.Relation = proto119.TotalHitsRelation_TOTAL_HITS_RELATION_LOWER_BOUND
	}
	return page, marks, err
}

// find returns a page of the matches, or of the whole selection if they are nil.
func find(ctx context.Context, t Tables, q search.Query, selection Selection, matches *inverted.Matches) (search.Page, error) {
	total, exact := 0, matches != nil && matches.Filtered
	if exact {
		total = matches.Len()
	}
	if matches != nil && matches.Unrestricted { // the database finds them sooner without their slots
		matches = nil
	}
	var hits []search.Hit
	err := widen(ctx, matches, selection, func(selection Selection, scores []float64) (int, error) {
		var r reader
		hits = nil
		err := t.Select(ctx, selection, func(row Row) (err error) {
			var hit search.Hit
			if hit.Document, err = r.scan(row, &hit.Score); err == nil && scores != nil {
				hit.Score = scores[int(hit.Score)]
			}
			hits = append(hits, hit)
			return err
		})
		return len(hits), err
	})
	if err != nil || exact {
		return newPage(q, hits, total, true), err
	}
	if isLast := len(hits) <= q.Limit && (len(hits) > 0 || q.Offset == 0); isLast {
		return newPage(q, hits, q.Offset+len(hits), true), nil
	}
	selection = Selection{Words: selection.Words, Fields: selection.Fields, Filter: q.Filter, Limit: maxCounted}
	err = widen(ctx, matches, selection, func(selection Selection, _ []float64) (_ int, err error) {
		total, err = t.Count(ctx, selection)
		return total, err
	})
	exact = total < maxCounted
	if len(hits) > 0 {
		total = max(total, q.Offset+len(hits))
	}
	return newPage(q, hits, total, exact), err
}

// widen calls try with more and more of the best matches, until it finds selection.Limit documents among them. It
// begins with all of them if their rank does not decide. Without matches, it tries the selection as it is.
func widen(ctx context.Context, matches *inverted.Matches, selection Selection, try func(_ Selection, scores []float64) (found int, _ error)) error {
	if matches == nil {
		_, err := try(selection, nil)
		return err
	}
	n := selection.Offset + selection.Limit
	if len(selection.Sort) > 0 {
		n = matches.Len()
	}
	for ; ; n *= 4 {
		slots, scores, err := matches.Best(ctx, n)
		if err != nil {
			return err
		}
		selection.Slots = slots
		if found, err := try(selection, scores); err != nil || found == selection.Limit || n >= matches.Len() {
			return err
		}
	}
}

// newPage makes a page of up to q.Limit+1 hits.
func newPage(q search.Query, hits []search.Hit, total int, exact bool) search.Page {
	page := search.Page{
		Hits: hits[:min(len(hits), q.Limit)], More: len(hits) > q.Limit,
		Total: uint64(total), Relation: proto119.TotalHitsRelation_TOTAL_HITS_RELATION_EXACT,
	}
	if !exact {
		page.Relation = proto119.TotalHitsRelation_TOTAL_HITS_RELATION_LOWER_BOUND
	}
	return page
}
