package spelling

import (
	"os"
	"slices"
	"strings"

	"github.com/spf13/pflag"
)

// This file has flags for lists of paths, in which a comma can also be a part of a path.

// PathsVar defines a flag like StringSliceVar does. A value that names a file or directory is one path, unless its parts
// between the commas all exist, too.
func PathsVar(flags *pflag.FlagSet, paths *[]string, name, usage string) {
	flags.StringSliceVar(paths, name, nil, usage)
	flag := flags.Lookup(name)
	flag.Value = value{flag.Value.(list)}
	flag.DefValue = "" // help would show the "[]" of a type that pflag does not know
}

// QuotePath returns the value that such a flag reads as exactly this path.
func QuotePath(path string) string {
	if !strings.ContainsAny(path, `,"`) {
		return path
	}
	return `"` + strings.ReplaceAll(path, `"`, `""`) + `"`
}

type list interface {
	pflag.Value
	pflag.SliceValue
}

type value struct{ list }

func (v value) Set(text string) error {
	isList := strings.Contains(text, ",") && !slices.ContainsFunc(strings.Split(text, ","), missing)
	if !isList && !missing(text) {
		text = QuotePath(text)
	}
	return v.list.Set(text)
}

func missing(path string) bool {
	_, err := os.Stat(path)
	return err != nil
}
