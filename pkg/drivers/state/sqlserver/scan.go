package sqlserver

import (
	"context"
	"database/sql"
	"strings"

	v1 "github.com/dapr/components-contrib/state/sqlserver"

	"github.com/hyperdapr/dapr/pkg/blocks/state/driver"
	"github.com/hyperdapr/dapr/pkg/runtime/unexported"
)

var (
	schemaField        = unexported.Declare[string]("metadata.SchemaName", versions...)
	tableField         = unexported.Declare[string]("metadata.TableName", versions...)
	metadataTableField = unexported.Declare[string]("metadata.MetadataTableName", versions...)
)

// ScanKeys implements driver.KeyScanner. A token is the last key of its page.
func (s *store) ScanKeys(ctx context.Context, r driver.ScanRequest) (page driver.ScanPage, _ error) {
	query, args := s.selectKeys(r)
	rows, err := s.writes.QueryContext(ctx, query, args...)
	if err != nil {
		return driver.ScanPage{}, err
	}
	defer rows.Close()
	for rows.Next() {
		var key driver.ScannedKey
		if err := rows.Scan(&key.Name); err != nil {
			return driver.ScanPage{}, err
		}
		if s.settings.KeyType == string(v1.UUIDKeyType) { // The server prints a UUID in upper case, unlike most libraries.
			key.Name = strings.ToLower(key.Name)
		}
		page.Keys = append(page.Keys, key)
	}
	if len(page.Keys) == r.Limit {
		page.Token = page.Keys[r.Limit-1].Name
	}
	return page, rows.Err()
}

// selectKeys returns the query for a page.
func (s *store) selectKeys(r driver.ScanRequest) (query string, args []any) {
	query = "SELECT TOP (@limit) CONVERT(NVARCHAR(4000), [Key]) FROM " + s.table +
		" WHERE ([ExpireDate] IS NULL OR [ExpireDate] > GETDATE())"
	args = []any{sql.Named("limit", r.Limit)}
	if r.Prefix != "" && s.hasTextKeys() {
		query += ` AND [Key] LIKE @pattern ESCAPE '\'`
		args = append(args, sql.Named("pattern", strings.NewReplacer(`\`, `\\`, `%`, `\%`, `_`, `\_`, `[`, `\[`).Replace(r.Prefix)+"%"))
	}
	if r.Token != "" {
		query += " AND [Key] > @after"
		args = append(args, sql.Named("after", r.Token))
	}
	return query + " ORDER BY [Key]", args
}

// tableOf returns the quoted name of the table in a setting. Init has checked that it has only letters, digits and underscores.
func tableOf(d libraryStore, setting unexported.Field[string]) string {
	return "[" + *schemaField.Of(d) + "].[" + *setting.Of(d) + "]"
}
