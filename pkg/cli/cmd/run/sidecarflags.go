package run

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/pflag"

	"github.com/hyperdapr/dapr/pkg/resource/sidecaroption"
)

// sidecarFlags are the options that "dapr run" only passes on to the sidecar.
var sidecarFlags = sidecaroption.In(sidecaroption.Run)

func isSidecarFlag(name string) bool {
	return slices.ContainsFunc(sidecarFlags, func(o sidecaroption.Option) bool { return o.Flag == name })
}

func addSidecarFlags(flags *pflag.FlagSet) {
	for _, o := range sidecarFlags {
		help := cmp.Or(o.RunHelp, o.Help)
		help = strings.ToUpper(help[:1]) + help[1:]
		if o.RunDefault == "" && o.Default != "" {
			help += " (default " + o.Default + ")"
		}
		switch o.Kind {
		case sidecaroption.Switch:
			flags.Bool(o.Flag, false, help)
		case sidecaroption.Number, sidecaroption.Count:
			byDefault, _ := strconv.Atoi(o.RunDefault) // 0 if it is empty
			flags.Int(o.Flag, byDefault, help)
		case sidecaroption.Duration:
			flags.Duration(o.Flag, 0, help)
		default:
			flags.String(o.Flag, o.RunDefault, help)
		}
	}
}

// sidecarOptions returns the values of the sidecarFlags that are given, or that have a default of "dapr run".
func sidecarOptions(flags *pflag.FlagSet) (given sidecaroption.Texts) {
	for _, o := range sidecarFlags {
		value := o.RunDefault
		if f := flags.Lookup(o.Flag); f.Changed {
			value = f.Value.String()
		}
		given = given.With(o.Flag, value)
	}
	return given
}
