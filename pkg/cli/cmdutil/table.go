package cmdutil

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/hyperdapr/dapr/pkg/text/printable"
)

// Table is a table with one cell for each header in every row.
type Table struct {
	Headers []string
	Rows    [][]string
}

// Write prints the table, aligned to the left and without borders. It writes
// headers in upper case with spaces for "_", leaves out columns that are empty in
// every row, replaces line breaks in cells with spaces, and shows other control characters as escapes.
func (t Table) Write(w io.Writer) error {
	var columns [][]string // the first cell is the header
	for c, header := range t.Headers {
		column := []string{strings.ToUpper(strings.ReplaceAll(header, "_", " "))}
		for _, row := range t.Rows {
			column = append(column, printable.Line(strings.Join(strings.Fields(row[c]), " ")))
		}
		if len(t.Rows) == 0 || slices.ContainsFunc(column[1:], func(s string) bool { return s != "" }) {
			columns = append(columns, column)
		}
	}
	widths := make([]int, len(columns))
	for c, column := range columns {
		for _, cell := range column {
			widths[c] = max(widths[c], utf8.RuneCountInString(cell))
		}
	}
	for r := range len(t.Rows) + 1 {
		var line strings.Builder
		for c, column := range columns {
			cell := column[r]
			line.WriteString(cell)
			line.WriteString(strings.Repeat(" ", widths[c]-utf8.RuneCountInString(cell)+2))
		}
		if _, err := fmt.Fprintln(w, strings.TrimRight(line.String(), " ")); err != nil {
			return err
		}
	}
	return nil
}
