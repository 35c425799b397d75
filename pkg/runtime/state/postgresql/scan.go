package postgresql

import (
	"context"
	"strings"

	"github.com/dapr/components-contrib/state"
	"github.com/jackc/pgx/v5/pgtype"
)

// scanV1 returns the query of Scan for a component of version v1.
func scanV1(md state.Metadata) string {
	table, ok := md.GetProperty("tableName")
	if !ok {
		table = "state"
	}
	return `SELECT key, CASE WHEN isbinary THEN decode(value #>> '{}', 'base64') ELSE convert_to(value::text, 'UTF8') END FROM ` + table +
		` WHERE key LIKE $1 AND (expiredate IS NULL OR expiredate > CURRENT_TIMESTAMP)`
}

// scanV2 returns the query of Scan for a component of version v2.
func scanV2(md state.Metadata) string {
	prefix, _ := md.GetProperty("tablePrefix")
	return `SELECT key, value FROM ` + prefix + `state WHERE key LIKE $1 AND (expires_at IS NULL OR expires_at > now())`
}

// Init implements state.Store.
func (s *store) Init(ctx context.Context, md state.Metadata) error {
	s.scan = s.scanOf(md)
	return s.driver.Init(ctx, md)
}

var likeEscaper = strings.NewReplacer(`\`, `\\`, `%`, `\%`, `_`, `\_`)

// Scan implements the building block's Scanner.
func (s store) Scan(ctx context.Context, prefix, suffix string, visit func(string, []byte)) error {
	rows, err := s.GetDB().Query(ctx, s.scan, likeEscaper.Replace(prefix)+"%"+likeEscaper.Replace(suffix))
	if err != nil {
		return err
	}
	defer rows.Close()
	var (
		key   string
		value pgtype.DriverBytes
	)
	for rows.Next() {
		if err := rows.Scan(&key, &value); err != nil {
			return err
		}
		visit(key[len(prefix):len(key)-len(suffix)], value)
	}
	return rows.Err()
}
