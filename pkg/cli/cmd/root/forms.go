package root

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/hyperdapr/dapr/pkg/cli/client/workflows"
	"github.com/hyperdapr/dapr/pkg/cli/cmdutil"
	"github.com/hyperdapr/dapr/pkg/text/spelling"
)

// This file gives all commands the same forms, beside those that they have for existing scripts.

// addCommonForms adds --app-id, the common durations and lists of several lines to a command and its subcommands.
func addCommonForms(cmd *cobra.Command, f *cmdutil.Factory) {
	for _, flags := range []*pflag.FlagSet{cmd.Flags(), cmd.PersistentFlags()} {
		flags.VisitAll(acceptDurations)
		flags.VisitAll(spelling.AcceptLines)
	}
	for _, name := range []string{"app", "publish-app-id"} {
		if old := cmd.Flags().Lookup(name); old != nil && cmd.Flags().Lookup("app-id") == nil {
			addAppID(cmd, old, f)
		}
	}
	for _, sub := range cmd.Commands() {
		addCommonForms(sub, f)
	}
}

// addAppID defines --app-id as another name of a flag.
func addAppID(cmd *cobra.Command, old *pflag.Flag, f *cmdutil.Factory) {
	flags, shorthand := cmd.Flags(), "a"
	if flags.ShorthandLookup(shorthand) != nil {
		shorthand = ""
	}
	flags.VarP(alias{old.Value, old}, "app-id", shorthand, "The same as --"+old.Name)
	cmdutil.CommandLineOnly(flags, "app-id")                                // scripts set DAPR_APP_ID for other commands
	_ = cmd.RegisterFlagCompletionFunc("app-id", cmdutil.CompleteAppIDs(f)) // fails only for an undefined flag
}

// alias sets another flag, which then counts as given.
type alias struct {
	pflag.Value
	of *pflag.Flag
}

func (a alias) Set(text string) error {
	a.of.Changed = true
	return a.Value.Set(text)
}

// unit is what a plain number means in a flag that takes a time.
type unit struct {
	length                time.Duration
	name, suffix, example string
}

// unitOf returns the zero unit if the flag takes no plain number as a time.
func unitOf(flag string) unit {
	switch flag {
	case "app-health-probe-timeout":
		return unit{time.Millisecond, "milliseconds", "ms", "2s"}
	case "valid-until":
		return unit{24 * time.Hour, "days", "d", "52w"}
	case "timeout", "app-health-probe-interval", "graceful-shutdown-seconds",
		"liveness-probe-delay", "liveness-probe-period", "liveness-probe-timeout",
		"readiness-probe-delay", "readiness-probe-period", "readiness-probe-timeout":
		return unit{time.Second, "seconds", "s", "2m"}
	}
	return unit{}
}

// acceptDurations makes a flag that takes a time read what workflows.ParseDuration does.
func acceptDurations(f *pflag.Flag) {
	if _, done := f.Value.(timeValue); done { // commands can share a flag
		return
	}
	switch u := unitOf(f.Name); {
	case f.Value.Type() == "duration":
		f.Value = timeValue{f.Value, u}
		if f.DefValue == "0s" {
			f.DefValue = "0" // the help shows every other default of a type that pflag does not know
		}
	case f.Value.Type() == "int" && u.length > 0:
		f.Value = timeValue{f.Value, u}
		text, _, _ := strings.Cut(f.Usage, " (default")
		f.Usage = text + "; takes a duration such as " + u.example + " too" + f.Usage[len(text):]
	}
}

// timeValue sets a time.Duration, or an int that counts units.
type timeValue struct {
	pflag.Value
	unit unit
}

func (timeValue) Type() string { return "duration" }

func (v timeValue) Set(text string) error {
	counts := v.Value.Type() == "int"
	if n, err := strconv.ParseInt(text, 0, 64); err == nil && counts {
		return v.Value.Set(text)
	} else if err == nil {
		text = strconv.FormatInt(n, 10) + v.unit.suffix
	}
	d, err := workflows.ParseDuration(text)
	switch {
	case err != nil && v.unit.length > 0:
		return fmt.Errorf("%s, or a number of %s", mustBeDuration, v.unit.name)
	case err != nil:
		return errors.New(mustBeDuration)
	case !counts:
		return v.Value.Set(d.String())
	case d < 0: // -1 can mean "not set"
		return errors.New("must not be negative")
	case d%v.unit.length != 0:
		return fmt.Errorf("must be a whole number of %s", v.unit.name)
	}
	return v.Value.Set(strconv.FormatInt(int64(d/v.unit.length), 10))
}

const mustBeDuration = "must be a duration such as 30s, 1d12h or 1w"

// withList adds the subcommand "list" to a command that lists when it has no arguments.
func withList(cmd *cobra.Command) *cobra.Command {
	list := &cobra.Command{
		Use:     "list",
		Short:   fmt.Sprintf(`The same as "dapr %s"`, cmd.Name()),
		Example: strings.Replace(firstExample(cmd), cmd.Name(), cmd.Name()+" list", 1),
		Args:    cmdutil.NoArgs,
		RunE:    cmd.RunE,
	}
	list.Flags().AddFlagSet(cmd.Flags())
	cmd.AddCommand(list)
	return cmd
}

// keepListAsValue rewrites "components -ko list" to "components -ko=list". Cobra does not see that the last of several
// shorthands takes a value, and would choose the subcommand.
func keepListAsValue(root *cobra.Command, args []string) []string {
	at := slices.Index(args, "list")
	cmd, _, err := root.Find(args)
	if at < 1 || err != nil || cmd.Name() != "list" || !strings.HasPrefix(args[at-1], "-") {
		return args
	}
	letters := args[at-1][1:]
	for i := range len(letters) {
		if f := cmd.Flags().ShorthandLookup(letters[i : i+1]); f == nil || (f.NoOptDefVal == "") != (i == len(letters)-1) {
			break
		} else if f.NoOptDefVal == "" {
			return slices.Concat(args[:at-1], []string{args[at-1] + "=list"}, args[at+1:])
		}
	}
	return args
}

func firstExample(cmd *cobra.Command) string {
	return regexp.MustCompile(`(?m)^  dapr .*`).FindString(cmd.Example)
}

// warnOfFormat warns if the user has asked for a format with an -o that means something else.
func warnOfFormat(cmd *cobra.Command, f *cmdutil.Factory) {
	o := cmd.Flags().ShorthandLookup("o")
	if o == nil || !o.Changed || !slices.Contains([]string{"json", "yaml", "wide", "table"}, o.Value.String()) {
		return
	}
	if formatFlag(cmd) != nil {
		return
	}
	f.Status.Linef(f.IOStreams.ErrOut, cmdutil.Warning, "-o is not an output format in this command: %q is the value of --%s (%s)",
		o.Value.String(), o.Name, strings.TrimSuffix(o.Usage, " (required)"))
}
