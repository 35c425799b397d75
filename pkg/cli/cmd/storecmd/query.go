package storecmd

import (
	"encoding/json"
	"fmt"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/hyperdapr/dapr/pkg/cli/client/stores"
	"github.com/hyperdapr/dapr/pkg/cli/cmdutil"
)

// defaultTopK is the number of hits of a query.
const defaultTopK = 10

// query is what the flags of both kinds of query set.
type query struct {
	*options
	stores.Query
	filter string
}

func newCmdSearchQuery(opts *options) *cobra.Command {
	q := &query{options: opts}
	cmd := &cobra.Command{
		Use:   "query INDEX [TEXT]",
		Short: "Search an index",
		Long: `Print the documents that match a text and a filter, best first. Without a text, all documents
that pass the filter match. The table shortens long values, and --output prints whole documents.`,
		Example: `  dapr search query articles "late refund"
  dapr search query articles --filter '{"year": {"$gte": 2025}}' --output json`,
		Args: cmdutil.ArgsAsInUse(1, 2),
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) == 2 {
				q.Text = args[1]
			}
			return q.run(cmd, args[0])
		},
	}
	q.addFlags(cmd, "content")
	cmd.Flags().StringVar(&q.Token, "page", "", "Page token, as printed with the previous page")
	cmdutil.CommandLineOnly(cmd.Flags(), "page")
	return cmd
}

func newCmdVectorQuery(opts *options) *cobra.Command {
	q := &query{options: opts}
	var file string
	cmd := &cobra.Command{
		Use:   "query COLLECTION [VALUES]",
		Short: "Find the nearest records",
		Long: `Print the records that are nearest to a vector, best first. Give the vector as a JSON array,
or name a stored record with --id. The table shortens long values, and --output prints the
whole metadata and payloads.`,
		Example: `  dapr vector query articles --id refunds
  dapr vector query articles '[0.9, 0.1, 0]' --filter '{"tenant": "acme"}' --top-k 3`,
		Args: cmdutil.ArgsAsInUse(1, 2),
		RunE: func(cmd *cobra.Command, args []string) error {
			var values string
			if len(args) == 2 {
				values = args[1]
			}
			hasValues := values != "" || file != ""
			if hasValues == (q.ByID != "") || values != "" && file != "" {
				return cmdutil.FlagErrorf("give the vector in one way: after the collection, with --data-file, or with --id")
			}
			text, err := cmdutil.ReadData(cmd, opts.IOStreams.In, values, file)
			if err != nil {
				return err
			}
			if hasValues && (json.Unmarshal(text, &q.Values) != nil || len(q.Values) == 0) {
				return cmdutil.FlagErrorf("the vector must be a JSON array of 32-bit numbers, such as '[0.9, 0.1, 0]'")
			}
			return q.run(cmd, args[0])
		},
	}
	q.addFlags(cmd, "metadata")
	cmd.Flags().StringVar(&q.ByID, "id", "", "ID of the record to compare with")
	cmd.Flags().StringVarP(&file, "data-file", "f", "", "File with the vector, or - for standard input")
	cmdutil.CommandLineOnly(cmd.Flags(), "id")
	cmdutil.CommandLineOnly(cmd.Flags(), "data-file")
	return cmd
}

func (q *query) addFlags(cmd *cobra.Command, filtered string) {
	cmd.Flags().StringVar(&q.filter, "filter", "", "Conditions on the "+filtered+", as a JSON object")
	cmdutil.CommandLineOnly(cmd.Flags(), "filter")
	cmd.Flags().IntVar(&q.Limit, "top-k", defaultTopK, fmt.Sprintf("Number of %ss to print, up to %d", q.words.Item, stores.MaxPage))
	cmdutil.OutputFlag(cmd, &q.output, "", "json", "yaml")
}

func (q *query) run(cmd *cobra.Command, collection string) error {
	if q.Limit < 1 || q.Limit > stores.MaxPage {
		return cmdutil.FlagErrorf("--top-k is %d, but must be from 1 to %d", q.Limit, stores.MaxPage)
	}
	if cmd.Flags().Changed("filter") { // the empty variable of a script must not widen the query
		var object map[string]json.RawMessage
		if json.Unmarshal([]byte(q.filter), &object) != nil || object == nil {
			return cmdutil.FlagErrorf(`--filter is %q, but must be a JSON object, such as '{"tenant": "acme"}'`, q.filter)
		}
		q.Filter = json.RawMessage(q.filter)
	}
	return q.withStore(cmd.Context(), func(store stores.Store) error {
		result, err := store.Query(cmd.Context(), collection, q.Query)
		if err != nil {
			return err
		}
		return q.show(result)
	})
}

func (q *query) show(result stores.Result) error {
	var rows []row
	for _, hit := range result.Hits {
		shown := showItem(hit.Item)
		shown.Score = &hit.Score
		rows = append(rows, row{shown, append([]string{strconv.FormatFloat(hit.Score, 'g', 4, 64)}, itemCells(hit.Item)...)})
	}
	switch {
	case cmdutil.IsData(q.output):
		data := map[string]any{q.words.Item + "s": dataOf(rows)}
		if result.Token != "" {
			data["token"] = result.Token
		}
		return cmdutil.WriteData(q.IOStreams.Out, q.output, data)
	case len(rows) == 0:
		q.note(cmdutil.Info, "No %ss match", q.words.Item)
		return nil
	}
	err := tableOf(append([]string{"score"}, q.itemHeaders()...), rows).Write(q.IOStreams.Out)
	if result.Token != "" {
		q.note(cmdutil.Info, "More documents match: add --page %s", result.Token)
	}
	return err
}
