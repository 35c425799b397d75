package spelling

import (
	"slices"
	"strings"

	"github.com/spf13/pflag"
)

// ParseFlags is flags.Parse for a command line in which -name means --name. The value of a flag stays as it is, even
// if it begins with a dash. A duration may have any spelling that users can write elsewhere.
func ParseFlags(flags *pflag.FlagSet, args []string) error {
	args = slices.Clone(args)
	for i := 0; i < len(args) && args[i] != "--"; i++ {
		if arg := args[i]; len(arg) > 2 && arg[0] == '-' && arg[1] != '-' {
			args[i] = "-" + arg
		}
		if name, ok := strings.CutPrefix(args[i], "--"); ok {
			if flag := flags.Lookup(name); flag != nil && flag.NoOptDefVal == "" {
				i++ // its value
			}
		}
	}
	return flags.ParseAll(args, func(flag *pflag.Flag, value string) error {
		if flag.Value.Type() == "duration" {
			value = GoDuration(value)
		}
		return flags.Set(flag.Name, value)
	})
}
