package cmdutil

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// EnumVar defines a flag that takes one of the allowed values, and completes them.
func EnumVar(cmd *cobra.Command, p *string, name, shorthand, value, usage string, allowed ...string) {
	*p = value
	e := &enum{p: p, value: value, allowed: allowed}
	cmd.Flags().VarP(e, name, shorthand, usage+": "+e.list())
	// The flag exists: it was defined a line above.
	_ = cmd.RegisterFlagCompletionFunc(name, cobra.FixedCompletions(allowed, cobra.ShellCompDirectiveNoFileComp))
}

// textFormats are "table" and its other names, which existing scripts use.
var textFormats = []string{"table", "list", "short", "text"}

// OutputFlag defines --output. The value "" is the command's text for people. If that or "table" is the default, each of
// "table", "list", "short" and "text" selects it, unless allowed gives the name a meaning of its own.
func OutputFlag(cmd *cobra.Command, p *string, value string, allowed ...string) {
	EnumVar(cmd, p, "output", "o", value, "Output format", allowed...)
	if value == "" || value == "table" {
		cmd.Flags().Lookup("output").Value.(*enum).synonyms = textFormats
	}
}

// TypedOutputFlag is OutputFlag for a command that prints text by default, and whose text scripts read while they
// have set DAPR_OUTPUT for other commands. Only the command line sets the flag.
func TypedOutputFlag(cmd *cobra.Command, p *string, allowed ...string) {
	OutputFlag(cmd, p, "", allowed...)
	CommandLineOnly(cmd.Flags(), "output")
}

type enum struct {
	p *string
	// value is the flag's default, which is always allowed.
	value   string
	allowed []string
	// synonyms stand for the default. The help leaves them out.
	synonyms []string
}

var _ pflag.Value = (*enum)(nil)

func (e *enum) String() string { return *e.p }

func (e *enum) Set(s string) error {
	switch {
	case slices.Contains(e.allowed, s):
		*e.p = s
	case s == e.value, slices.Contains(e.synonyms, s):
		*e.p = e.value
	default:
		return fmt.Errorf("must be %s", e.list())
	}
	return nil
}

func (*enum) Type() string { return "string" }

func (e *enum) list() string {
	if len(e.allowed) == 1 {
		return e.allowed[0]
	}
	last := len(e.allowed) - 1
	return strings.Join(e.allowed[:last], ", ") + " or " + e.allowed[last]
}
