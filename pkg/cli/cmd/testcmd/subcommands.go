package testcmd

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/hyperdapr/dapr/pkg/cli/cmdutil"
	"github.com/hyperdapr/dapr/pkg/cli/daprtest/testclock"
	"github.com/hyperdapr/dapr/pkg/cli/daprtest/testops"
	"github.com/hyperdapr/dapr/pkg/cli/daprtest/testworld"
	"github.com/hyperdapr/dapr/pkg/protocol/testapi"
	"github.com/hyperdapr/dapr/pkg/text/printable"
)

// subcommands returns the commands for shell scripts. Each calls one route of the test run around it.
func subcommands(f *cmdutil.Factory) []*cobra.Command {
	all := []*cobra.Command{
		newCmdAdvance(f),
		newCmdQuiet(f),
		newCmdReset(f),
		newCmdRecord(f, "events", "Print the published events as JSON", "--topic orders", map[string]string{
			"app": "Only events of this publisher", "pubsub": "Only events of this component", "topic": "Only events of this topic",
		}),
		newCmdRecord(f, "calls", "Print the calls between apps as JSON", "--to payment", map[string]string{
			"from": "Only calls of this app", "to": "Only calls to this app",
		}),
		newCmdFault(f),
		newCmdConfigure(f),
		newCmdMock(f),
		newCmdRecord(f, "received", "Print what the mocks have received as JSON", "--mock payment", map[string]string{"mock": "Only the requests of this mock"}),
		newCmdTrigger(f),
	}
	for _, cmd := range all {
		cmd.Long = cmd.Short + ".\n\nIt works only inside the command of \"dapr test\"."
		cmd.Flags().VisitAll(func(flag *pflag.Flag) { cmdutil.CommandLineOnly(cmd.Flags(), flag.Name) })
	}
	return all
}

func newCmdAdvance(f *cmdutil.Factory) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "advance DURATION",
		Short:   "Advance virtual time, and wait until all work that became due is done",
		Example: "  dapr test advance 72h\n  dapr test advance 1h --except \"activity charge\"",
		Args:    cmdutil.ArgsAsInUse(1, 1),
	}
	timeout := cmd.Flags().Duration("timeout", testclock.DefaultTimeout, "Timeout for the work that becomes due at each point in virtual time")
	except := cmd.Flags().StringArray("except", nil, "Do not wait for work whose description has this text (repeatable)")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		done, err := post[testworld.Advanced](cmd.Context(), f, "/advance", testworld.Jump{By: args[0], Except: *except, Wait: testworld.Wait{Timeout: timeout.String()}})
		if done.Skipped.Count > 0 {
			f.Status.Linef(f.IOStreams.ErrOut, cmdutil.Info, "%s", done.Skipped.String())
		}
		return err
	}
	cmd.SetFlagErrorFunc(func(c *cobra.Command, err error) error {
		if unknown := (*pflag.NotExistError)(nil); errors.As(err, &unknown) {
			if short := unknown.GetSpecifiedShortnames(); short != "" && short[0] >= '0' && short[0] <= '9' {
				return cmdutil.FlagErrorf("-%s is negative: time only goes forward", short)
			}
		}
		return c.Parent().FlagErrorFunc()(c, err)
	})
	return cmd
}

func newCmdQuiet(f *cmdutil.Factory) *cobra.Command {
	cmd := &cobra.Command{
		Use: "quiet", Short: "Wait until the apps are idle: no event, call or activity is running or pending", Example: "  dapr test quiet", Args: cmdutil.NoArgs,
	}
	timeout := cmd.Flags().Duration("timeout", testclock.DefaultTimeout, "Timeout for running work to finish")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		return call(cmd.Context(), f, http.MethodPost, "/quiet", testworld.Wait{Timeout: timeout.String()}, io.Discard)
	}
	return cmd
}

func newCmdReset(f *cmdutil.Factory) *cobra.Command {
	cmd := &cobra.Command{
		Use: "reset", Short: "Remove all state, events, jobs and workflows", Example: "  dapr test reset\n  dapr test reset --keep-job cleanup", Args: cmdutil.NoArgs,
	}
	timeout := cmd.Flags().Duration("timeout", testclock.DefaultTimeout, "Timeout for running work to finish")
	keep := cmd.Flags().StringArray("keep-job", nil, "Keep the jobs and reminders with this name (repeatable)")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		done, err := post[testworld.ResetAnswer](cmd.Context(), f, "/reset", testworld.ResetRequest{KeepJobs: *keep, Wait: testworld.Wait{Timeout: timeout.String()}})
		if len(done.DeletedJobs) > 0 {
			f.Status.Linef(f.IOStreams.ErrOut, cmdutil.Info, "Deleted the jobs and reminders with %d name(s): %.500s", len(done.DeletedJobs), strings.Join(done.DeletedJobs, ", "))
		}
		for _, name := range *keep {
			if err == nil && !slices.Contains(done.KeptJobs, name) {
				f.Status.Linef(f.IOStreams.ErrOut, cmdutil.Warning, `No job or reminder has the name %q, so none was kept. "dapr scheduler list" shows the names`, name)
			}
		}
		return err
	}
	return cmd
}

// newCmdRecord returns a command whose flags are the parameters of its route. filters has their help texts.
func newCmdRecord(f *cmdutil.Factory, name, short, example string, filters map[string]string) *cobra.Command {
	cmd := &cobra.Command{Use: name, Short: short, Example: "  dapr test " + name + " " + example, Args: cmdutil.NoArgs}
	values := make(map[string]*string)
	for filter, usage := range filters {
		values[filter] = cmd.Flags().String(filter, "", usage)
	}
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		query := make(url.Values)
		for filter, value := range values {
			query.Set(filter, *value)
		}
		return call(cmd.Context(), f, http.MethodGet, "/"+name+"?"+query.Encode(), struct{}{}, f.IOStreams.Out)
	}
	return cmd
}

func newCmdFault(f *cmdutil.Factory) *cobra.Command {
	var fault testapi.Fault
	cmd := &cobra.Command{
		Use:   "fault KIND",
		Short: "Inject a fault of the kind error, delay or duplicate, or clear all faults",
		Example: `  dapr test fault error --app payment --count 2
  dapr test fault delay --component statestore --delay 2s --rate 0.25 --seed 7
  dapr test fault duplicate --app payment --count 1
  dapr test fault clear`,
		Args:      cmdutil.ArgsAsInUse(1, 1),
		ValidArgs: []string{string(testapi.Error), string(testapi.Delay), string(testapi.Duplicate), "clear"},
		RunE: func(cmd *cobra.Command, args []string) error {
			if args[0] != "clear" {
				fault.Kind = testapi.FaultKind(args[0])
				return call(cmd.Context(), f, http.MethodPost, "/faults", fault, io.Discard)
			}
			if fault != (testapi.Fault{}) {
				return cmdutil.FlagErrorf("clear removes all faults: leave out the flags")
			}
			return call(cmd.Context(), f, http.MethodDelete, "/faults", struct{}{}, io.Discard)
		},
	}
	flags := cmd.Flags()
	flags.StringVar(&fault.App, "app", "", "App whose calls and events get the fault")
	flags.StringVar(&fault.Component, "component", "", "Component whose calls get the fault")
	flags.StringVar(&fault.Name, "name", "", "Only this method, topic, job or activity")
	flags.IntVar(&fault.Status, "status", 0, "HTTP status of an app's error (default 500)")
	flags.StringVar(&fault.Delay, "delay", "", "Length of a delay, such as 2s")
	flags.IntVar(&fault.Count, "count", 0, "Number of calls that get the fault")
	flags.Float64Var(&fault.Rate, "rate", 0, "Fraction of the calls that get the fault, up to 1")
	flags.Uint64Var(&fault.Seed, "seed", 0, "Seed that chooses the calls for --rate")
	return cmd
}

func newCmdConfigure(f *cmdutil.Factory) *cobra.Command {
	return &cobra.Command{
		Use:     "configure STORE KEY=VALUE...",
		Short:   "Write items into a replaced configuration store",
		Example: "  dapr test configure settings colour=red limit=10",
		Args:    cmdutil.ArgsAsInUse(2, -1),
		RunE: func(cmd *cobra.Command, args []string) error {
			c := testops.Configuration{Store: args[0], Items: make(map[string]string)}
			for _, item := range args[1:] {
				key, value, found := strings.Cut(item, "=")
				if !found {
					return cmdutil.FlagErrorf("the item %q has no value: write KEY=VALUE, or KEY= to remove it", item)
				}
				c.Items[key] = value
			}
			return call(cmd.Context(), f, http.MethodPost, "/configure", c, io.Discard)
		},
	}
}

// post calls a route of the test run, and decodes the answer.
func post[Out any](ctx context.Context, f *cmdutil.Factory, path string, in any) (out Out, err error) {
	var answer bytes.Buffer
	if err = call(ctx, f, http.MethodPost, path, in, &answer); err == nil {
		err = json.Unmarshal(answer.Bytes(), &out)
	}
	return out, err
}

// call sends in to a route of the test run, and copies the answer to out.
func call(ctx context.Context, f *cmdutil.Factory, method, path string, in any, out io.Writer) error {
	base := f.Env.Get(testworld.URLEnv)
	if base == "" {
		return fmt.Errorf(`this command works only inside a test run, as in "dapr test -f . -- sh test.sh": %s is not set`, testworld.URLEnv)
	}
	body, err := json.Marshal(in)
	if err != nil {
		return err
	}
	req, err := http.NewRequestWithContext(ctx, method, base+path, bytes.NewReader(body))
	if err != nil {
		return fmt.Errorf("%s: %w", testworld.URLEnv, err)
	}
	req.Header.Set("Authorization", "Bearer "+f.Env.Get(testworld.TokenEnv))
	res, err := (&http.Client{Transport: &http.Transport{DisableKeepAlives: true}}).Do(req)
	if err != nil {
		return fmt.Errorf("the test run does not respond, so it may have ended: %w", err)
	}
	defer res.Body.Close()
	if res.StatusCode == http.StatusOK {
		_, err := io.Copy(out, res.Body)
		return err
	}
	var failure struct{ Error string }
	if json.NewDecoder(io.LimitReader(res.Body, 1<<20)).Decode(&failure) != nil || failure.Error == "" {
		return fmt.Errorf("%s is not the address of a test run: it responds with %s", testworld.URLEnv, res.Status)
	}
	return printable.KeepLines(errors.New(failure.Error))
}
