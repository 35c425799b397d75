package sqldb

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"reflect"
	"slices"

	"github.com/dapr/components-contrib/bindings"
	"github.com/dapr/components-contrib/metadata"
	"github.com/dapr/kit/logger"
	kit "github.com/dapr/kit/metadata"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgtype"

	"github.com/hyperdapr/dapr/pkg/drivers/client/pgpool"
)

type postgreSQL struct {
	operations

	log     logger.Logger
	pool    *pgpool.Pool
	limited bool // the component has a timeout; otherwise a statement may take any time
}

// NewPostgreSQL returns the driver of bindings.postgresql. Call Init before other methods.
func NewPostgreSQL(log logger.Logger) bindings.OutputBinding { return &postgreSQL{log: log} }

// Init implements bindings.OutputBinding.
func (p *postgreSQL) Init(ctx context.Context, md bindings.Metadata) (err error) {
	var s pgpool.Settings
	if err := kit.DecodeMetadata(maps.Clone(md.Properties), &s); err != nil {
		return err
	}
	if p.pool, err = pgpool.Open(ctx, p.log, s, md.Properties); err != nil {
		return err
	}
	p.db = p
	p.limited = s.Timeout > 0
	return nil
}

// GetComponentMetadata returns the names of the settings.
func (*postgreSQL) GetComponentMetadata() (names metadata.MetadataMap) {
	_ = metadata.GetMetadataInfoFromStructType(reflect.TypeFor[pgpool.Settings](), &names, metadata.BindingType) // it is a struct
	return names
}

// MaxInFlight tells the sidecar how many calls to admit.
func (p *postgreSQL) MaxInFlight() int { return p.pool.Size() }

func (p *postgreSQL) close() error {
	p.pool.Close()
	return nil
}

func (p *postgreSQL) limit(ctx context.Context) (context.Context, context.CancelFunc) {
	if p.limited {
		return p.pool.Limit(ctx)
	}
	return ctx, func() {}
}

func (p *postgreSQL) exec(ctx context.Context, sql string, params []any) (int64, error) {
	ctx, cancel := p.limit(ctx)
	defer cancel()
	tag, err := p.pool.Exec(ctx, sql, postgresParams(params)...)
	return tag.RowsAffected(), err
}

// binaryTypes are those whose text depends on settings of the server, or does not tell the types of its parts.
var binaryTypes = pgx.QueryResultFormatsByOID{
	pgtype.DateOID: pgx.BinaryFormatCode, pgtype.DateArrayOID: pgx.BinaryFormatCode,
	pgtype.TimestampOID: pgx.BinaryFormatCode, pgtype.TimestampArrayOID: pgx.BinaryFormatCode,
	pgtype.TimestamptzOID: pgx.BinaryFormatCode, pgtype.TimestamptzArrayOID: pgx.BinaryFormatCode,
	pgtype.Float4OID: pgx.BinaryFormatCode, pgtype.Float4ArrayOID: pgx.BinaryFormatCode,
	pgtype.Float8OID: pgx.BinaryFormatCode, pgtype.Float8ArrayOID: pgx.BinaryFormatCode,
	pgtype.ByteaOID: pgx.BinaryFormatCode, pgtype.ByteaArrayOID: pgx.BinaryFormatCode,
	pgtype.RecordOID: pgx.BinaryFormatCode, pgtype.RecordArrayOID: pgx.BinaryFormatCode,
}

func (p *postgreSQL) query(ctx context.Context, sql string, params []any) (array []byte, err error) {
	ctx, cancel := p.limit(ctx)
	defer cancel()
	rows, err := p.pool.Query(ctx, sql, append([]any{binaryTypes}, postgresParams(params)...)...)
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	for rows.Next() {
		row := make([]any, len(rows.RawValues()))
		for i, column := range rows.FieldDescriptions() {
			if row[i], err = postgresValue(rows.Conn().TypeMap(), column.DataTypeOID, column.Format, rows.RawValues()[i]); err != nil {
				return nil, fmt.Errorf("read the column %s: %w", column.Name, err)
			}
		}
		if array, err = appendRow(array, row); err != nil {
			return nil, err
		}
	}
	if array == nil {
		return []byte("[]"), rows.Err()
	}
	return append(array, ']'), rows.Err()
}

// postgresParams turns numbers and objects into text, which the server reads as the type that the statement needs.
func postgresParams(params []any) []any {
	for i, param := range params {
		switch param := param.(type) {
		case json.Number:
			params[i] = string(plainInteger(param))
		case map[string]any:
			params[i] = jsonText(param)
		case []any: // pgx makes an array or JSON of it, so the numbers must stay numbers
			for j, element := range param {
				if n, ok := element.(json.Number); ok {
					param[j] = plainInteger(n)
				}
			}
		}
	}
	return params
}

// postgresValue returns what stands for a value in JSON. That is the server's text, unless JSON has a type for the value.
func postgresValue(types *pgtype.Map, oid uint32, format int16, raw []byte) (any, error) {
	if raw == nil {
		return nil, nil
	}
	typ, known := types.TypeForOID(oid)
	if !known {
		return string(raw), nil
	}
	if array, ok := typ.Codec.(*pgtype.ArrayCodec); ok && oid != pgtype.BoxArrayOID { // boxes have another separator
		return postgresArray(types, array.ElementType.OID, format, raw)
	}
	switch oid {
	case pgtype.JSONOID, pgtype.JSONBOID:
		return json.RawMessage(raw), nil
	case pgtype.Int2OID, pgtype.Int4OID, pgtype.Int8OID, pgtype.NumericOID, pgtype.OIDOID, pgtype.XIDOID, pgtype.XID8OID, pgtype.CIDOID:
		if json.Valid(raw) { // NaN and Infinity are not
			return json.Number(raw), nil
		}
	case pgtype.BoolOID, pgtype.ByteaOID, pgtype.DateOID, pgtype.TimestampOID, pgtype.TimestamptzOID, pgtype.Float4OID, pgtype.Float8OID,
		pgtype.InetOID, pgtype.CIDROID, pgtype.RecordOID:
		value, err := typ.Codec.DecodeValue(types, oid, format, raw)
		return nameSpecial(value), err
	}
	return string(raw), nil
}

// nameSpecial replaces the times and numbers that JSON lacks with their names in PostgreSQL.
func nameSpecial(value any) any {
	var number float64
	switch value := value.(type) {
	case pgtype.InfinityModifier:
		return value.String()
	case float32:
		number = float64(value)
	case float64:
		number = value
	}
	switch {
	case math.IsNaN(number):
		return "NaN"
	case math.IsInf(number, 1):
		return "Infinity"
	case math.IsInf(number, -1):
		return "-Infinity"
	}
	return value
}

func postgresArray(types *pgtype.Map, elementOID uint32, format int16, raw []byte) (any, error) {
	// Arrays of these types leave their elements as they are.
	undecoded := uint32(pgtype.TextArrayOID)
	if format == pgx.BinaryFormatCode {
		undecoded = pgtype.ByteaArrayOID
	}
	var array pgtype.Array[[]byte]
	err := types.Scan(undecoded, format, raw, &array)
	if err != nil {
		return nil, err
	}
	values := make([]any, len(array.Elements))
	for i, element := range array.Elements {
		if values[i], err = postgresValue(types, elementOID, format, element); err != nil {
			return nil, err
		}
	}
	for dimension := len(array.Dims) - 1; dimension > 0; dimension-- {
		var nested []any
		for inner := range slices.Chunk(values, max(1, int(array.Dims[dimension].Length))) {
			nested = append(nested, inner)
		}
		values = nested
	}
	return values, nil
}
