package sidecaroption

import (
	"maps"
	"strconv"
)

// Texts has the values of the options that are set, by flag. Copies share the map, so change it only through With.
type Texts map[string]string

// With returns a copy in which an option has the value. An empty value removes the option.
func (t Texts) With(flag, value string) Texts {
	changed := Texts{}
	maps.Copy(changed, t)
	changed[flag] = value
	if value == "" {
		delete(changed, flag)
	}
	return changed
}

// IsOn reports whether a switch is on.
func (t Texts) IsOn(flag string) bool { return t[flag] == "true" }

// Args returns the arguments of a sidecar that "dapr run" starts.
func (t Texts) Args() (args []string) {
	for _, o := range In(Run | RunFile) {
		value := t[o.Flag]
		n, _ := strconv.Atoi(value)
		isNumber := o.Kind == Number || o.Kind == Count
		switch {
		case o.Kind == Switch && t.IsOn(o.Flag):
			args = append(args, "--"+o.Flag)
		case o.Kind == Switch, value == "", isNumber && n <= 0:
		default:
			args = append(args, "--"+o.Flag, value)
		}
	}
	return args
}
