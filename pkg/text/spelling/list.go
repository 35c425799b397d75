package spelling

import (
	"strings"

	"github.com/spf13/pflag"
)

// List returns the items of a list that is separated by commas or line breaks, without surrounding spaces and empty items.
func List(text string) []string {
	var items []string
	for _, line := range lines(text) {
		for item := range strings.SplitSeq(line, ",") {
			if item = strings.TrimSpace(item); item != "" {
				items = append(items, item)
			}
		}
	}
	return items
}

// lines returns the lines that have an item, without the spaces and commas at their ends.
func lines(text string) []string {
	var all []string
	for line := range strings.Lines(text) {
		if line = strings.Trim(line, ", \t\r\n"); line != "" {
			all = append(all, line)
		}
	}
	return all
}

// AcceptLines makes a flag that takes a list read each line of a value, where pflag drops all but the first. It leaves
// other flags as they are.
func AcceptLines(flag *pflag.Flag) {
	switch flag.Value.(type) {
	case multiline, multilineSlice: // commands can share a flag
		return
	}
	if !takesList(flag) {
		return
	}
	if slice, ok := flag.Value.(pflag.SliceValue); ok {
		flag.Value = multilineSlice{multiline{flag.Value}, slice}
	} else {
		flag.Value = multiline{flag.Value}
	}
	if flag.DefValue == "[]" {
		flag.DefValue = "" // help would show the "[]" of a type that pflag does not know
	}
}

type multiline struct{ pflag.Value }

type multilineSlice struct {
	multiline
	pflag.SliceValue
}

func (m multiline) Set(text string) error { return setLines(text, m.Value.Set) }

func takesList(flag *pflag.Flag) bool {
	return flag.Value.Type() == "stringSlice" || flag.Value.Type() == "stringToString"
}

// setLines reads several lines as if the flag were repeated.
func setLines(text string, set func(string) error) error {
	if !strings.Contains(text, "\n") {
		return set(text)
	}
	for _, line := range lines(text) {
		if err := set(line); err != nil {
			return err
		}
	}
	return nil
}
