package testcmd

import (
	"encoding/json"
	"io"
	"net/http"
	"net/url"
	"strings"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"github.com/hyperdapr/dapr/pkg/cli/cmdutil"
	"github.com/hyperdapr/dapr/pkg/cli/daprtest/mocks"
	"github.com/hyperdapr/dapr/pkg/cli/daprtest/testclock"
	"github.com/hyperdapr/dapr/pkg/cli/daprtest/testworld"
	"github.com/hyperdapr/dapr/pkg/protocol/testapi"
)

func newCmdMock(f *cmdutil.Factory) *cobra.Command {
	var a mocks.Answer
	cmd := &cobra.Command{
		Use:   "mock NAME",
		Short: "Set a response of an app, an HTTPEndpoint, a binding, a model or an MCP server that is mocked",
		Example: `  dapr test mock payment --method charges --body '{"total": 30}'
  dapr test mock bank --method 'accounts/*' --verb GET --status 503 --count 2
  dapr test mock mail --operation create
  dapr test mock assistant --tool-call 'weather={"city": "Rome"}' --count 1
  dapr test mock assistant --contains sunny --body 'Take a hat.' --delay 2s
  dapr test mock payment --clear`,
		Args: cmdutil.ArgsAsInUse(1, 1),
	}
	flags := cmd.Flags()
	flags.StringVarP(&a.Method, "method", "m", "", "Only calls of this method or MCP tool; a trailing * matches any suffix")
	flags.StringVar(&a.Verb, "verb", "", "Only calls with this HTTP verb")
	flags.StringVar(&a.Operation, "operation", "", "Only this operation of a binding")
	flags.StringVar(&a.Contains, "contains", "", "Only calls with this text in their body, or in the last message for a model")
	flags.IntVar(&a.Count, "count", 0, "Number of calls that get the answer (default: all)")
	flags.IntVar(&a.Status, "status", 0, "HTTP status, or the code of a gRPC app; 400 or higher makes a binding, a model or a tool fail (default 200)")
	body := flags.String("body", "", "Body of the answer")
	headers := flags.StringArray("header", nil, `Header of the answer, as "NAME: VALUE" (repeatable)`)
	metadata := flags.StringArray("metadata", nil, "Metadata of a binding's answer, as KEY=VALUE (repeatable)")
	toolCalls := flags.StringArray("tool-call", nil, "Tool call of a model, as NAME or NAME=JSON (repeatable)")
	flags.StringVar(&a.Delay, "delay", "", "Real time before the answer, such as 2s")
	remove := flags.Bool("clear", false, "Remove the answers of the mock")
	cmd.RunE = func(cmd *cobra.Command, args []string) (err error) {
		if a.Mock = args[0]; *remove {
			for _, name := range []string{"method", "verb", "operation", "count", "status", "body", "header", "metadata", "contains", "tool-call", "delay"} {
				if flags.Changed(name) {
					return cmdutil.FlagErrorf("--clear removes all answers of the mock: leave out --%s", name)
				}
			}
			return call(cmd.Context(), f, http.MethodDelete, "/mocks?mock="+url.QueryEscape(a.Mock), struct{}{}, io.Discard)
		}
		if a.Headers, err = pairs("header", *headers, ":"); err != nil {
			return err
		}
		if a.Metadata, err = pairs("metadata", *metadata, "="); err != nil {
			return err
		}
		for _, text := range *toolCalls {
			name, arguments, _ := strings.Cut(text, "=")
			a.ToolCalls = append(a.ToolCalls, testapi.ToolCall{Name: name, Arguments: testapi.JSON(arguments)})
		}
		a.Payload = payload(*body)
		return call(cmd.Context(), f, http.MethodPost, "/mocks", a, io.Discard)
	}
	return cmd
}

func newCmdTrigger(f *cmdutil.Factory) *cobra.Command {
	var e struct {
		mocks.Event
		testworld.Wait
	}
	cmd := &cobra.Command{
		Use:     "trigger BINDING",
		Short:   "Send an event of a mocked input binding, and print the responses of the apps as JSON",
		Example: `  dapr test trigger inbox --body '{"item": "hat"}' --metadata priority=high`,
		Args:    cmdutil.ArgsAsInUse(1, 1),
	}
	flags := cmd.Flags()
	flags.StringVarP(&e.App, "app-id", "a", "", "Only this app gets the event (default: all that handle the binding)")
	body := flags.String("body", "", "Data of the event")
	metadata := flags.StringArray("metadata", nil, "Metadata of the event, as KEY=VALUE (repeatable)")
	timeout := flags.Duration("timeout", testclock.DefaultTimeout, "Timeout for the apps to respond")
	cmd.RunE = func(cmd *cobra.Command, args []string) (err error) {
		if e.Metadata, err = pairs("metadata", *metadata, "="); err != nil {
			return err
		}
		e.Binding, e.Payload, e.Timeout = args[0], payload(*body), timeout.String()
		return call(cmd.Context(), f, http.MethodPost, "/trigger", e, f.IOStreams.Out)
	}
	return cmd
}

// payload keeps the bytes of an argument as they are.
func payload(text string) mocks.Payload {
	if !utf8.ValidString(text) {
		return mocks.Payload{BodyBase64: []byte(text)}
	}
	quoted, _ := json.Marshal(text) // every string has a JSON form
	return mocks.Payload{Body: quoted}
}

// pairs splits the values of a flag into names and values.
func pairs(flag string, all []string, separator string) (map[string]string, error) {
	values := make(map[string]string)
	for _, pair := range all {
		name, value, found := strings.Cut(pair, separator)
		if !found || name == "" {
			return nil, cmdutil.FlagErrorf("--%s %q is not of the form NAME%sVALUE", flag, pair, separator)
		}
		values[name] = value
	}
	return values, nil
}
