// Package sqldb has the drivers of bindings.postgresql and bindings.mysql. Those of components-contrib
//
//   - report success if a query fails after its start;
//   - round numbers in parameters and in JSON columns to 53 bits;
//   - return the bytes or the Go structs of UUIDs, times of day and MySQL's JSON.
package sqldb

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/big"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/dapr/components-contrib/bindings"

	"github.com/hyperdapr/dapr/pkg/runtime/errclass"
)

const (
	opExec  bindings.OperationKind = "exec"
	opQuery bindings.OperationKind = "query"
	opClose bindings.OperationKind = "close"
)

// maxResultSize limits the JSON of a query's rows, in bytes.
const maxResultSize = 256 << 20

// database is a pool of connections. Its methods are called concurrently, and block until the server has responded.
// params are decoded JSON, with numbers as json.Number.
type database interface {
	exec(ctx context.Context, sql string, params []any) (rowsAffected int64, err error)
	query(ctx context.Context, sql string, params []any) (rows []byte, err error)
	close() error
}

// operations is what both bindings do with a request.
type operations struct {
	db     database // nil before Init
	closed atomic.Bool
}

// Operations implements bindings.OutputBinding.
func (*operations) Operations() []bindings.OperationKind {
	return []bindings.OperationKind{opExec, opQuery, opClose}
}

// Invoke implements bindings.OutputBinding.
func (o *operations) Invoke(ctx context.Context, req *bindings.InvokeRequest) (*bindings.InvokeResponse, error) {
	if req.Operation == opClose {
		return nil, o.Close()
	}
	if o.closed.Load() {
		return nil, errors.New("component is closed")
	}
	sql := req.Metadata["sql"]
	if sql == "" {
		return nil, errclass.Mistake.Mark(errors.New("required metadata not set: sql"))
	}
	params, err := decodeParams(req.Metadata["params"])
	if err != nil {
		return nil, errclass.Mistake.Mark(fmt.Errorf(`the metadata params must be a JSON array, such as [1, "tea"]: %w`, err))
	}

	start := time.Now().UTC()
	resp := &bindings.InvokeResponse{Metadata: map[string]string{"operation": string(req.Operation), "sql": sql}}
	if req.Operation == opQuery {
		resp.Data, err = o.db.query(ctx, sql, params)
	} else {
		var affected int64
		affected, err = o.db.exec(ctx, sql, params)
		resp.Metadata["rows-affected"] = strconv.FormatInt(affected, 10)
	}
	if err != nil {
		return nil, fmt.Errorf("error executing query: %w", markRejected(err))
	}
	end := time.Now().UTC()
	resp.Metadata["start-time"] = start.Format(time.RFC3339Nano)
	resp.Metadata["end-time"] = end.Format(time.RFC3339Nano)
	resp.Metadata["duration"] = end.Sub(start).String()
	return resp, nil
}

// Close implements io.Closer.
func (o *operations) Close() error {
	wasClosed := o.closed.Swap(true)
	if wasClosed || o.db == nil {
		return nil
	}
	return o.db.close()
}

func decodeParams(text string) (params []any, err error) {
	if text == "" {
		return nil, nil
	}
	decoder := json.NewDecoder(strings.NewReader(text))
	decoder.UseNumber()
	if err := decoder.Decode(&params); err != nil {
		return nil, err
	}
	if strings.TrimSpace(text[decoder.InputOffset():]) != "" {
		return nil, errors.New("there is text after the array")
	}
	return params, nil
}

// plainInteger writes numbers such as 2.0 and 1e3 with digits only, because integer columns take no other form.
func plainInteger(n json.Number) json.Number {
	const maxLength = 40 // more than any integer column needs
	_, exponent, _ := strings.Cut(strings.ToLower(string(n)), "e")
	if len(n) > maxLength || len(exponent) > len("+99") {
		return n
	}
	if exact, ok := new(big.Rat).SetString(string(n)); ok && exact.IsInt() {
		return json.Number(exact.Num().String())
	}
	return n
}

// jsonText returns the JSON of a decoded parameter.
func jsonText(param any) string {
	var text strings.Builder
	encoder := json.NewEncoder(&text)
	encoder.SetEscapeHTML(false)
	_ = encoder.Encode(param) // it came from JSON
	return strings.TrimSuffix(text.String(), "\n")
}

// appendRow adds a row to a JSON array that lacks its closing bracket. The array is nil before the first row.
func appendRow(array []byte, row any) ([]byte, error) {
	text, err := json.Marshal(row)
	if err != nil {
		return nil, err
	}
	if len(array)+len(text) > maxResultSize {
		return nil, errclass.Mistake.Mark(fmt.Errorf("the rows have more than %d MiB as JSON: select fewer at a time", maxResultSize>>20))
	}
	separator := byte(',')
	if array == nil {
		separator = '['
	}
	return append(append(array, separator), text...), nil
}
