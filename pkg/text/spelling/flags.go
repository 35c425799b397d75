package spelling

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/pflag"

	"github.com/hyperdapr/dapr/pkg/text/secrettext"
)

// ParseFlags is flags.Parse for the command line of a server, in which -name means --name. The value of a flag stays as
// it is, even if it begins with a dash. A duration may have any spelling that users can write elsewhere, and a list may
// have several lines. As Dapr's servers do, it ignores the arguments that belong to no flag, and returns a warning for each.
func ParseFlags(flags *pflag.FlagSet, args []string) (warnings []string, err error) {
	args, strays := scan(flags, args)
	err = flags.ParseAll(args, func(flag *pflag.Flag, value string) error {
		if flag.Value.Type() == "duration" {
			value = GoDuration(value)
		}
		set := func(text string) error { return flags.Set(flag.Name, text) }
		if takesList(flag) {
			return setLines(value, set)
		}
		return set(value)
	})
	if err != nil {
		return nil, err
	}
	for _, s := range strays {
		warnings = append(warnings, s.warning())
	}
	return warnings, nil
}

// stray is an argument that belongs to no flag.
type stray struct {
	text string
	// after is the last flag before it, or nil.
	after *pflag.Flag
}

// scan returns the arguments with two dashes before each flag's name, and the stray ones among them.
func scan(flags *pflag.FlagSet, args []string) (_ []string, strays []stray) {
	args = slices.Clone(args)
	var last *pflag.Flag
	ended := false
	for i := 0; i < len(args); i++ {
		arg := args[i]
		isFlag := len(arg) > 1 && arg[0] == '-'
		switch {
		case ended || !isFlag:
			strays = append(strays, stray{arg, last})
			continue
		case arg == "--":
			ended, last = true, nil
			continue
		case len(arg) > 2 && arg[1] != '-':
			args[i] = "-" + arg
		}
		name, _, hasValue := strings.Cut(strings.TrimPrefix(args[i], "--"), "=")
		last = flags.Lookup(name)
		if last != nil && last.NoOptDefVal == "" && !hasValue {
			i++ // its value
		}
	}
	return args, strays
}

// warning says which value is in effect. A secret with a space, written without quotes, stays out of it.
func (s stray) warning() string {
	ignored := fmt.Sprintf("the argument %.100q is ignored", secrettext.Mask(s.text))
	flag := s.after
	if flag == nil {
		return ignored + ", because it belongs to no flag"
	}
	value := flag.Value.String()
	_, notBool := strconv.ParseBool(s.text)
	switch {
	case flag.Value.Type() == "bool" && notBool == nil:
		return fmt.Sprintf("%s, and --%s is %s: a switch takes its value after an equals sign, as in --%[2]s=%[4]s", ignored, flag.Name, value, s.text)
	case flag.Value.Type() == "bool":
		return fmt.Sprintf("%s, and --%s is %s", ignored, flag.Name, value)
	case secrettext.NameKindOf(flag.Name) != secrettext.NoSecretName:
		return fmt.Sprintf("an argument after the value of --%s is ignored: if it is a part of that value, put quotes around both", flag.Name)
	}
	return fmt.Sprintf("%s, and --%s is %.200q", ignored, flag.Name, secrettext.Mask(value))
}
