package storecmd

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"github.com/hyperdapr/dapr/pkg/cli/client/stores"
	"github.com/hyperdapr/dapr/pkg/cli/cmdutil"
	"github.com/hyperdapr/dapr/pkg/text/printable"
)

// previewLength is how much of a value a table shows, in characters.
const previewLength = 80

func newCmdListItems(opts *options) *cobra.Command {
	l, w := &listing{options: opts}, opts.words
	cmd := &cobra.Command{
		Use:   fmt.Sprintf("list [%s]", strings.ToUpper(w.Collection)),
		Short: fmt.Sprintf("List the %s, or the %ss of one", w.Collections, w.Item),
		Long: fmt.Sprintf(`List all %[1]s of the store or, with a name, the %[2]ss of that %[3]s.

The table shortens long values, and --output prints whole %[2]ss. If there are more than
--limit, the token of the next page is printed to standard error. With --output, it is the
field "token".`, w.Collections, w.Item, w.Collection),
		Example: fmt.Sprintf(`  dapr %[1]s list
  dapr %[1]s list articles --limit 0 --output json`, opts.kind),
		Args: cmdutil.ArgsAsInUse(0, 1),
		RunE: func(cmd *cobra.Command, args []string) error {
			ctx := cmd.Context()
			return opts.withStore(ctx, func(store stores.Store) error {
				if len(args) == 0 {
					return opts.showCollections(ctx, store)
				}
				return l.show(opts.itemHeaders(), func(page stores.Page) (rows []row, next string, err error) {
					items, next, err := store.Items(ctx, args[0], page)
					for _, item := range items {
						rows = append(rows, row{showItem(item), itemCells(item)})
					}
					return rows, next, err
				})
			})
		},
	}
	l.addFlags(cmd)
	return cmd
}

func (opts *options) showCollections(ctx context.Context, store stores.Store) error {
	names, err := store.Collections(ctx)
	if err != nil {
		return err
	}
	var rows []row
	for _, name := range names {
		c, err := store.Describe(ctx, name)
		if stores.IsNotFound(err) { // it was just deleted
			continue
		}
		if err != nil {
			return err
		}
		var dimensions string
		if c.Dimensions > 0 {
			dimensions = strconv.Itoa(c.Dimensions)
		}
		var properties []string
		for _, key := range slices.Sorted(maps.Keys(c.Properties)) {
			properties = append(properties, key+"="+c.Properties[key])
		}
		metric := strings.ToLower(strings.TrimPrefix(c.Metric, "DISTANCE_METRIC_"))
		rows = append(rows, row{c, []string{name, strconv.FormatInt(c.Count, 10), dimensions, metric, strings.Join(properties, " ")}})
	}
	switch {
	case cmdutil.IsData(opts.output):
		return cmdutil.WriteData(opts.IOStreams.Out, opts.output, dataOf(rows))
	case len(rows) == 0:
		opts.note(cmdutil.Info, "No %s found in the %s %s", opts.words.Collections, opts.words.Store, store.Name)
		return nil
	}
	return tableOf([]string{"name", opts.words.Item + "s", "dimensions", "metric", "properties"}, rows).Write(opts.IOStreams.Out)
}

func newCmdGetItem(opts *options) *cobra.Command {
	w := opts.words
	cmd := &cobra.Command{
		Use:     fmt.Sprintf("get %s ID", strings.ToUpper(w.Collection)),
		Short:   "Print a " + w.Item,
		Long:    fmt.Sprintf("Print a whole %s as JSON. If it does not exist, the exit code is 1.", w.Item),
		Example: fmt.Sprintf("  dapr %s get articles refunds", opts.kind),
		Args:    cmdutil.ArgsAsInUse(2, 2),
		RunE: func(cmd *cobra.Command, args []string) error {
			return opts.withStore(cmd.Context(), func(store stores.Store) error {
				found, err := store.Get(cmd.Context(), args[0], args[1:], true)
				switch {
				case err != nil:
					return err
				case len(found) == 0:
					return fmt.Errorf("the %s %q has no %s %q", w.Collection, args[0], w.Item, args[1])
				case cmdutil.IsData(opts.output):
					return cmdutil.WriteData(opts.IOStreams.Out, opts.output, showItem(found[0]))
				}
				text, err := json.Marshal(showItem(found[0]))
				if err == nil {
					_, err = fmt.Fprintln(opts.IOStreams.Out, printable.JSON(readable(text, "  ")))
				}
				return err
			})
		},
	}
	cmdutil.OutputFlag(cmd, &opts.output, "", "json", "yaml")
	return cmd
}

// shownItem is a document or a record in the output. The names are a contract with scripts.
type shownItem struct {
	ID       string          `json:"id"`
	Score    *float64        `json:"score,omitempty"`
	Content  json.RawMessage `json:"content,omitempty"`
	Metadata json.RawMessage `json:"metadata,omitempty"`
	Payload  string          `json:"payload,omitempty"`
	Binary   []byte          `json:"payloadBase64,omitempty"`
	Values   []float32       `json:"values,omitempty"`
}

func showItem(item stores.Item) shownItem {
	shown := shownItem{ID: item.ID, Content: item.Content, Values: item.Values}
	if string(item.Metadata) != "{}" {
		shown.Metadata = item.Metadata
	}
	if utf8.Valid(item.Payload) {
		shown.Payload = string(item.Payload)
	} else {
		shown.Binary = item.Payload
	}
	return shown
}

func (opts *options) itemHeaders() []string {
	if opts.kind == stores.Search {
		return []string{"id", "metadata", "content"}
	}
	return []string{"id", "metadata", "payload"}
}

func itemCells(item stores.Item) []string {
	shown := showItem(item)
	body := readable(shown.Content, "") + shown.Payload
	if shown.Binary != nil {
		body = fmt.Sprintf("(%d bytes)", len(shown.Binary))
	}
	return []string{item.ID, preview(readable(shown.Metadata, "")), preview(body)}
}

func preview(text string) string { return printable.Cut(text, previewLength, "…") }

// readable returns JSON without the escapes that many encoders write for letters beyond ASCII.
func readable(text []byte, indent string) string {
	var value any
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.UseNumber()
	var out strings.Builder
	encoder := json.NewEncoder(&out)
	encoder.SetEscapeHTML(false)
	encoder.SetIndent("", indent)
	if decoder.Decode(&value) != nil || encoder.Encode(value) != nil {
		return string(text)
	}
	return strings.TrimSuffix(out.String(), "\n")
}
