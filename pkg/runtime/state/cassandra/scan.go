package cassandra

import (
	"context"

	"github.com/gocql/gocql"

	"github.com/hyperdapr/dapr/pkg/runtime/state/internal/keyscan"
)

// ScanKeys implements keyscan.Scanner with the consistency of a strong read. The table is ordered by the hashes of its
// keys, so the server cannot select a prefix.
func (s *store) ScanKeys(ctx context.Context, r keyscan.Request) (page keyscan.Page, err error) {
	err = s.query(ctx, func(q *gocql.Query) error {
		rows := q.Consistency(gocql.All).PageSize(r.Limit).PageState([]byte(r.Token)).Iter()
		page = keyscan.Page{Token: string(rows.PageState())}
		var key keyscan.Key
		for rows.Scan(&key.Name) {
			page.Keys = append(page.Keys, key)
		}
		return rows.Close()
	}, "SELECT key FROM "+s.table)
	return page, err
}
