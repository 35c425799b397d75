package sqlindex

import (
	"context"
	"fmt"
	"strings"

	"github.com/hyperdapr/dapr/pkg/blocks/state/instanceindex"
)

// SQL has no cheap count of a range. So the table of counts has the number of entries in each bucket of time, at
// several levels, and a range is a few buckets of each. A commit only appends to the table of changes, which takes no
// lock that another commit needs. Stale adds the changes to the counts in batches.

// levels has the number of bits that the orders in a bucket differ in. The buckets are about 4 seconds, 18 minutes, 3
// days and 2 years long.
var levels = [...]int{32, 40, 48, 56}

// foldStep is how many changes one transaction adds to the counts, so that a backlog cannot outgrow a timeout.
const foldStep = 10_000

// span is the buckets of a level from first to last, both included. With 0 bits, each bucket is one order.
type span struct {
	bits        int
	first, last int64
}

// inner returns the buckets of a higher level that are wholly in s. Its first is above its last if there are none.
func (s span) inner(bits int) span {
	shift := bits - s.bits
	mask := int64(1)<<shift - 1
	inner := span{bits, s.first >> shift, s.last >> shift}
	if s.first&mask != 0 {
		inner.first++
	}
	if s.last&mask != mask {
		inner.last--
	}
	return inner
}

// split covers s with the largest buckets that fit.
func (s span) split() (parts []span) {
	for _, bits := range levels {
		inner, shift := s.inner(bits), bits-s.bits
		if inner.first > inner.last {
			break
		}
		if begin := inner.first << shift; s.first < begin {
			parts = append(parts, span{s.bits, s.first, begin - 1})
		}
		if end := inner.last<<shift | (1<<shift - 1); end < s.last {
			parts = append(parts, span{s.bits, end + 1, s.last})
		}
		s = inner
	}
	return append(parts, s)
}

// Count implements instanceindex.Index. It is one statement, so that it sees each change either in its table or in
// the counts.
func (x index) Count(ctx context.Context, r instanceindex.Range) (map[int32]int, error) {
	column, list := x.list(r)
	statuses := "status IN (" + strings.ReplaceAll(strings.Trim(fmt.Sprint(r.Statuses), "[]"), " ", ", ") + ")"
	args := []any{list}
	between := func(s span) string {
		args = append(args, s.first, s.last)
		return fmt.Sprintf("BETWEEN $%d AND $%d AND %s", len(args)-1, len(args), statuses)
	}
	all := span{0, r.From.Order, r.To}
	// The entries at both ends are counted themselves, so their changes do not count.
	parts := []string{fmt.Sprintf("SELECT status, n FROM %s WHERE %s = $1 AND (place >> %d) %s", x.changes, column, levels[0], between(all.inner(levels[0])))}
	for _, s := range all.split() {
		if s.bits == 0 {
			parts = append(parts, fmt.Sprintf("SELECT status, count(*) FROM %s WHERE %s = $1 AND place %s GROUP BY status", x.entries, column, between(s)))
		} else {
			parts = append(parts, fmt.Sprintf("SELECT status, n FROM %s WHERE list = $1 AND bits = %d AND bucket %s", x.counts, s.bits, between(s)))
		}
	}
	query := "SELECT status, CAST(sum(n) AS bigint) FROM (" + strings.Join(parts, " UNION ALL ") + ") AS parts GROUP BY status HAVING sum(n) > 0"
	var (
		counts = make(map[int32]int)
		status int32
		n      int
	)
	err := x.db.Query(ctx, Statement{query, args}, []any{&status, &n}, func() { counts[status] = n })
	return counts, err
}

// addToCounts returns the statement that adds the changes in a table to the counts of their app and of their name.
func (s *Schema) addToCounts(changes string) string {
	bits := make([]string, len(levels))
	for i, level := range levels {
		bits[i] = fmt.Sprintf("SELECT %d AS bits", level)
	}
	return fmt.Sprintf(`INSERT INTO %[1]s AS counted (list, bits, bucket, status, n)
		SELECT list, bits, place >> bits, status, sum(n)
		FROM (SELECT app AS list, status, place, n FROM %[2]s UNION ALL SELECT name, status, place, n FROM %[2]s) AS changed, (%[3]s) AS levels
		WHERE true GROUP BY 1, 2, 3, 4 HAVING sum(n) <> 0
		ON CONFLICT (list, bits, bucket, status) DO UPDATE SET n = counted.n + excluded.n`, s.counts, changes, strings.Join(bits, " UNION ALL "))
}
