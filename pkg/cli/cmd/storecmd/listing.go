package storecmd

import (
	"bytes"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/hyperdapr/dapr/pkg/cli/client/stores"
	"github.com/hyperdapr/dapr/pkg/cli/cmdutil"
)

// defaultLimit is the number of items in a page.
const defaultLimit = 100

// listing prints the pages of a list as they arrive, so that its memory does not grow with --limit 0.
type listing struct {
	*options
	limit int
	token string
	// printed counts the items so far.
	printed int
}

// A row is an item in both forms: as data, and as the cells of a table.
type row struct {
	data  any
	cells []string
}

func (l *listing) addFlags(cmd *cobra.Command) {
	cmd.Flags().IntVar(&l.limit, "limit", defaultLimit, fmt.Sprintf("Number of %ss in a page; 0 lists all", l.words.Item))
	cmd.Flags().StringVar(&l.token, "page", "", "Page token, as printed with the previous page")
	cmdutil.CommandLineOnly(cmd.Flags(), "page")
	cmdutil.OutputFlag(cmd, &l.output, "", "json", "yaml")
	cmd.PreRunE = func(*cobra.Command, []string) error {
		if l.limit < 0 {
			return cmdutil.FlagErrorf("--limit is %d, but must be 1 or more, or 0 for all %ss", l.limit, l.words.Item)
		}
		return nil
	}
}

// show prints the rows that list returns. As data, they are an object with the list and the token of the next page.
func (l *listing) show(headers []string, list func(stores.Page) ([]row, string, error)) error {
	token, err := stores.Walk(l.token, l.limit, list, func(rows []row) error { return l.showPage(headers, rows) })
	if err != nil {
		return err
	}
	out, field := l.IOStreams.Out, l.words.Item+"s"
	end := make(map[string]any)
	if token != "" {
		end["token"] = token
	}
	switch {
	case cmdutil.IsData(l.output) && l.printed == 0:
		end[field] = []any{}
		return cmdutil.WriteData(out, l.output, end)
	case l.output == "json" && token == "":
		_, err = fmt.Fprint(out, "]}")
	case l.output == "json":
		fmt.Fprint(out, `], "token": `)
		if err = cmdutil.WriteData(out, l.output, token); err == nil {
			_, err = fmt.Fprint(out, "}")
		}
	case l.output == "yaml" && token != "":
		err = cmdutil.WriteData(out, l.output, end)
	case token != "":
		l.note(cmdutil.Info, "There may be more %s: add --page %s, or --limit 0 for all", field, token)
	case l.printed == 0:
		l.note(cmdutil.Info, "No %s found", field)
	}
	return err
}

func (l *listing) showPage(headers []string, rows []row) error {
	if len(rows) == 0 {
		return nil
	}
	var page bytes.Buffer
	if l.output == "" {
		if err := tableOf(headers, rows).Write(&page); err != nil {
			return err
		}
		if l.printed > 0 {
			_, _ = page.ReadString('\n') // the headers were printed with the first page
		}
	} else if err := l.encodePage(&page, rows); err != nil {
		return err
	}
	l.printed += len(rows)
	_, err := page.WriteTo(l.IOStreams.Out)
	return err
}

func (l *listing) encodePage(page *bytes.Buffer, rows []row) error {
	if l.output == "yaml" {
		if l.printed == 0 {
			fmt.Fprintf(page, "%ss:\n", l.words.Item)
		}
		return cmdutil.WriteData(page, l.output, dataOf(rows))
	}
	for i, r := range rows {
		if l.printed+i == 0 {
			fmt.Fprintf(page, `{"%ss": [`, l.words.Item)
		} else {
			page.WriteString(", ")
		}
		if err := cmdutil.WriteData(page, l.output, r.data); err != nil {
			return err
		}
	}
	return nil
}

func tableOf(headers []string, rows []row) cmdutil.Table {
	table := cmdutil.Table{Headers: headers}
	for _, r := range rows {
		table.Rows = append(table.Rows, r.cells)
	}
	return table
}

func dataOf(rows []row) []any {
	data := make([]any, len(rows))
	for i, r := range rows {
		data[i] = r.data
	}
	return data
}
