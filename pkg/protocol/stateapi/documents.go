package stateapi

import (
	"encoding/json"
	"slices"
)

// IsDocument reports whether the row is a value of the app that a query could match: an object or an array in JSON.
func (r *Row) IsDocument() bool {
	first := slices.IndexFunc(r.Value, func(c byte) bool { return c > ' ' })
	if r.Actor != "" || r.Encrypted || first < 0 {
		return false
	}
	return (r.Value[first] == '{' || r.Value[first] == '[') && json.Valid(r.Value)
}

// DocumentsAsJSON returns a copy of a batch in which each document has the flag JSON.
func DocumentsAsJSON(batch []byte) (marked []byte, _ error) {
	rows, err := DecodeBatch(batch)
	for i := range rows {
		rows[i].JSON = rows[i].JSON || rows[i].IsDocument()
		marked = AppendRow(marked, &rows[i])
	}
	return marked, err
}
