package cassandra

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"strings"
	"time"

	"github.com/gocql/gocql"

	"github.com/hyperdapr/dapr/pkg/blocks/state/driver"
)

// A query reads past each expired or deleted row until its page is full, and the server aborts it after 100,000 such
// tombstones. A smaller page does not help if few rows are live. So a scan splits the ring of the keys' hashes into
// ranges, and into more of them after a failure.

const (
	// splitFactor multiplies the number of ranges after a failure.
	splitFactor = 4
	maxRanges   = 4096
)

// position is the content of a page's token.
type position struct {
	// From is the next hash to read.
	From int64
	// Ranges is the number of ranges. It is 0 unless the partitioner is Murmur3, because others have other hashes.
	Ranges uint64
	// PageState is the server's position in a scan without ranges.
	PageState []byte
}

func (p position) token() string {
	text, _ := json.Marshal(p) // numbers and bytes cannot fail
	return string(text)
}

// ScanKeys implements driver.KeyScanner. The table is ordered by the hashes of its keys, so the server cannot select a prefix.
func (s *store) ScanKeys(ctx context.Context, r driver.ScanRequest) (driver.ScanPage, error) {
	at, err := s.positionOf(ctx, r.Token)
	if err != nil {
		return driver.ScanPage{}, err
	}
	if at.Ranges == 0 {
		page, err := s.scanTable(ctx, at, r.Limit)
		return page, explain(err)
	}
	canSplit := at.Ranges < maxRanges
	if deadline, limited := ctx.Deadline(); limited && canSplit { // Tombstones below the server's limit make a query slow.
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, time.Until(deadline)*4/5)
		defer cancel()
	}
	page, err := s.scanRange(ctx, at, r.Limit)
	tooMuch := isAborted(err) || errors.Is(err, context.DeadlineExceeded)
	if tooMuch && canSplit {
		at.Ranges *= splitFactor
		return driver.ScanPage{Token: at.token()}, nil
	}
	return page, explain(err)
}

func (s *store) positionOf(ctx context.Context, token string) (at position, err error) {
	if token != "" {
		err = json.Unmarshal([]byte(token), &at)
		return at, err
	}
	var partitioner string
	read := func(q *gocql.Query) error { return q.Consistency(gocql.One).Scan(&partitioner) }
	err = s.query(ctx, read, "SELECT partitioner FROM system.local WHERE key = 'local'")
	if strings.HasSuffix(partitioner, "Murmur3Partitioner") {
		at = position{From: math.MinInt64, Ranges: 1}
	}
	return at, err
}

// scanRange returns the first keys of the range that begins at a position. Keys with the same hash share a page.
func (s *store) scanRange(ctx context.Context, at position, limit int) (page driver.ScanPage, err error) {
	rest := math.MaxInt64 - uint64(at.From) // The distance needs all 64 bits, and both conversions wrap around.
	last := at.From + int64(min(rest, math.MaxUint64/at.Ranges))
	err = s.query(ctx, func(q *gocql.Query) error {
		page = driver.ScanPage{}
		if last < math.MaxInt64 {
			page.Token = position{From: last + 1, Ranges: at.Ranges}.token()
		}
		rows := q.Consistency(s.completeRead).PageSize(limit + 1).Prefetch(0).Iter()
		var key driver.ScannedKey
		var hash, previous int64
		for rows.Scan(&hash, &key.Name) {
			if len(page.Keys) >= limit && hash != previous {
				page.Token = position{From: hash, Ranges: at.Ranges}.token()
				break
			}
			page.Keys = append(page.Keys, key)
			previous = hash
		}
		return rows.Close()
	}, "SELECT token(key), key FROM "+s.table+" WHERE token(key) >= ? AND token(key) <= ?", at.From, last)
	return page, err
}

func (s *store) scanTable(ctx context.Context, at position, limit int) (page driver.ScanPage, err error) {
	err = s.query(ctx, func(q *gocql.Query) error {
		page = driver.ScanPage{}
		rows := q.Consistency(s.completeRead).PageSize(limit).PageState(at.PageState).Iter()
		if next := rows.PageState(); len(next) > 0 {
			page.Token = position{PageState: next}.token()
		}
		var key driver.ScannedKey
		for rows.Scan(&key.Name) {
			page.Keys = append(page.Keys, key)
		}
		return rows.Close()
	}, "SELECT key FROM "+s.table)
	return page, err
}

// isAborted reports whether a replica has given up a read. Before version 5, the protocol does not say why.
func isAborted(err error) bool {
	return errors.As(err, new(*gocql.RequestErrReadFailure)) || errors.As(err, new(*gocql.RequestErrReadTimeout))
}

// explain adds the fix to the error of a scan.
func explain(err error) error {
	switch {
	case isAborted(err):
		return fmt.Errorf("%w: if the server's log names tombstones, compact the table or raise tombstone_failure_threshold", err)
	case errors.As(err, new(*gocql.RequestErrUnavailable)):
		return fmt.Errorf("%w: start the missing nodes; a list of keys needs all replicas, unless the metadata consistency is a quorum", err)
	}
	return err
}
