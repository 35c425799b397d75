package testcmd

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"sync/atomic"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/hyperdapr/dapr/pkg/cli/cmdutil"
	"github.com/hyperdapr/dapr/pkg/cli/daprtest/testworld"
	"github.com/hyperdapr/dapr/pkg/cli/machine/process"
	"github.com/hyperdapr/dapr/pkg/text/printable"
)

// readyMark begins the last line that the process of an environment writes for "dapr test up": the JSON of its
// variables. The lines before it are status lines, which have no control characters.
const readyMark = "\x04"

func newCmdUp(f *cmdutil.Factory) *cobra.Command {
	opts := &options{Factory: f}
	var output string
	var background bool
	cmd := &cobra.Command{
		Use:   "up [flags]",
		Short: "Start a test environment in the background, and print its variables",
		Long: `Start the environment of "dapr test" without a command, wait until its apps are ready, and
print its variables. Use it in the setup of tests that run from an IDE or "npm test".

The environment ends with "dapr test down", or with the process that has called this
command, even if that is killed. A subshell, as in $(...), counts as its shell. A shell
that only runs this command counts as its caller.

Unset each variable that is printed with an empty value. Otherwise, tests could reach
services outside the test environment.`,
		Example: `  # Print the variables as JSON
  dapr test up -f .

  # Use the environment in sh, bash or zsh
  eval "$(dapr test up -f . -o sh)"

  # Use it in PowerShell
  dapr test up -f . -o powershell | Invoke-Expression`,
		Args: cmdutil.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := opts.complete(cmd); err != nil {
				return err
			}
			if background {
				return opts.serve(cmd.Context())
			}
			if !cmd.Flags().Changed("parent") {
				opts.world.Owner = process.Caller(os.Getppid(), "test up")
			} else if opts.world.Owner <= 0 || !process.Alive(opts.world.Owner) {
				return cmdutil.FlagErrorf("--parent %d is not the id of a running process", opts.world.Owner)
			}
			variables, err := opts.detach(cmd)
			if err != nil {
				return err
			}
			return writeVariables(f, output, variables)
		},
	}
	opts.define(cmd)
	flags := cmd.Flags()
	cmdutil.OutputFlag(cmd, &output, "json", "json", cmdutil.ShellSh, cmdutil.ShellPowerShell)
	flags.IntVar(&opts.world.Owner, "parent", 0, "ID of the process with which the environment ends (default: the caller)")
	flags.BoolVar(&background, "background", false, "Be the process of the environment")
	_ = flags.MarkHidden("background") // fails for a flag that is not defined
	for _, name := range []string{"output", "parent", "background"} {
		cmdutil.CommandLineOnly(flags, name)
	}
	return cmd
}

// detach starts the process of the environment, copies its status lines, and returns its variables. That process has
// none of the caller's outputs, because a caller reads them until all writers have ended.
func (opts *options) detach(up *cobra.Command) (variables map[string]string, err error) {
	executable, err := opts.Executable()
	if err != nil {
		return nil, err
	}
	args := []string{"test", "up", "--background"}
	up.Flags().Visit(func(f *pflag.Flag) {
		value := f.Value.String()
		if _, list := f.Value.(pflag.SliceValue); list {
			value = value[1 : len(value)-1] // without the brackets
		}
		args = append(args, "--"+f.Name+"="+value)
	})
	cmd := exec.Command(executable, append(args, "--parent="+strconv.Itoa(opts.world.Owner))...)
	cmd.Env, cmd.SysProcAttr = opts.Env, process.OwnSession()
	if file, ok := opts.IOStreams.In.(*os.File); ok && opts.runFile == "-" {
		cmd.Stdin = file
	}
	status, err := cmd.StderrPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		return nil, fmt.Errorf("start the environment in the background: %w", err)
	}
	defer status.Close()
	pid := cmd.Process.Pid // Release changes it
	defer context.AfterFunc(up.Context(), func() { _ = process.RequestStop(pid) })()
	for lines := bufio.NewReader(status); err == nil; {
		var line string
		line, err = lines.ReadString('\n')
		if text, ready := strings.CutPrefix(line, readyMark); ready {
			err := errors.Join(json.Unmarshal([]byte(text), &variables), cmd.Process.Release(), up.Context().Err())
			return variables, err
		}
		fmt.Fprint(opts.IOStreams.ErrOut, line)
	}
	_ = cmd.Wait() // the process has printed its error
	return nil, &cmdutil.ExitError{Code: max(process.ExitCode(cmd.ProcessState), 1)}
}

// serve runs the environment. Nobody reads its output once it is ready, and a write to the closed pipe would end it.
func (opts *options) serve(ctx context.Context) (err error) {
	o := &opts.world
	var ready atomic.Bool
	untilReady := func(line func(string, ...any)) func(string, ...any) {
		return func(format string, args ...any) {
			if !ready.Load() {
				line(format, args...)
			}
		}
	}
	o.Info, o.Warn = untilReady(opts.line(cmdutil.Info)), untilReady(opts.line(cmdutil.Warning))
	if o.Apps, err = opts.apps(ctx); err != nil {
		return err
	}
	o.AppID, o.Env, o.Signals = opts.own.AppID, opts.Env, opts.TakeSignals()
	o.Up = func(variables map[string]string) {
		if o.Keep {
			opts.printKept(variables["DAPR_RUNTIME_PATH"])
		}
		ready.Store(true)
		text, _ := json.Marshal(variables) // texts are valid JSON
		fmt.Fprintf(opts.IOStreams.ErrOut, "%s%s\n", readyMark, text)
	}
	result, err := testworld.Run(context.WithoutCancel(ctx), o)
	opts.printResult(result)
	return err
}

func writeVariables(f *cmdutil.Factory, output string, variables map[string]string) error {
	if output == "json" {
		return cmdutil.WriteData(f.IOStreams.Out, output, variables)
	}
	script, skipped := cmdutil.EnvScript(output, variables)
	for _, name := range skipped {
		f.Status.Linef(f.IOStreams.ErrOut, cmdutil.Warning, "The variable %q is left out, because a shell does not allow its name", name)
	}
	_, err := io.WriteString(f.IOStreams.Out, script)
	return err
}

func newCmdDown(f *cmdutil.Factory) *cobra.Command {
	var output string
	var report bool
	cmd := &cobra.Command{
		Use:   "down [flags]",
		Short: "End a test environment",
		Long: `End the environment in DAPR_TEST_URL, and wait until nothing of it is left. Without that
variable, end the environments that the caller has started with "dapr test up".`,
		Example: `  # End it, and print the last log lines, the failed traces and the dead letters
  dapr test down --report

  # End it, and remove its variables from the shell
  eval "$(dapr test down -o sh)"`,
		Args: cmdutil.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			all := [][]string{f.Env}
			if f.Env.Get(testworld.URLEnv) == "" {
				if all = testworld.OwnedBy(process.Caller(os.Getppid(), "test down")); len(all) == 0 {
					return fmt.Errorf(`there is no environment to end: %s is not set, and the caller has none from "dapr test up"`, testworld.URLEnv)
				}
			}
			var errs []error
			for _, env := range all {
				errs = append(errs, down(cmd.Context(), f, env, report))
			}
			if output != "" { // also for an environment that has ended before
				errs = append(errs, writeVariables(f, output, testworld.Leave(f.Env)))
			}
			return errors.Join(errs...)
		},
	}
	cmdutil.EnumVar(cmd, &output, "output", "o", "", "Print the changes that remove the variables, in this format", "json", cmdutil.ShellSh, cmdutil.ShellPowerShell)
	cmd.Flags().BoolVar(&report, "report", false, "Print the last log lines, the failed traces and the dead letters")
	cmdutil.CommandLineOnly(cmd.Flags(), "output")
	return cmd
}

// down ends the environment whose address is in env.
func down(ctx context.Context, f *cmdutil.Factory, env []string, report bool) error {
	inside := *f
	inside.Env = env
	var body bytes.Buffer
	if err := call(ctx, &inside, http.MethodDelete, "/environment", map[string]bool{"passed": !report}, &body); err != nil {
		return err
	}
	var answer struct{ Report string }
	if err := json.Unmarshal(body.Bytes(), &answer); err != nil {
		return fmt.Errorf("%s is not the address of a test run: %w", testworld.URLEnv, err)
	}
	if answer.Report != "" {
		fmt.Fprintln(f.IOStreams.ErrOut, printable.Text(answer.Report))
	}
	f.Status.Line(f.IOStreams.ErrOut, cmdutil.Success, "The test environment has ended")
	return nil
}
