package sqlstate

import (
	"bytes"
	"encoding/base64"

	"github.com/hyperdapr/dapr/pkg/blocks/state/driver"
)

// RawDecoder converts the rows of a snapshot without allocating memory for each value. Its zero value works.
type RawDecoder struct {
	row     driver.Row
	decoded []byte
}

// Decode returns a row that is valid until the next call. inJSON says that the value is from a JSON column.
func (d *RawDecoder) Decode(r *Row, inJSON bool) (_ *driver.Row, err error) {
	d.row = driver.Row{Key: r.Key, Value: r.Value, JSON: inJSON && !r.InBase64}
	if r.Expires != nil {
		d.row.Expires = *r.Expires
	}
	if !r.InBase64 {
		return &d.row, nil
	}
	text, isString := bytes.CutPrefix(r.Value, []byte(`"`))
	d.decoded, err = base64.StdEncoding.AppendDecode(d.decoded[:0], bytes.TrimSuffix(text, []byte(`"`)))
	d.row.Value = d.decoded
	if err != nil || !isString { // The string may have escapes, which only the slower JSON decoder reads.
		d.row.Value, err = r.Data()
	}
	return &d.row, err
}
