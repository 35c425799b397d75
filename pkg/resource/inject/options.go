package inject

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/hyperdapr/dapr/pkg/resource/sidecaroption"
)

// podOptions are the options that the injector only checks and passes on.
var podOptions = sidecaroption.In(sidecaroption.Pod)

// parsers return a valid value in the spelling of the sidecar's flag.
var parsers = map[sidecaroption.Kind]func(string) (string, error){
	sidecaroption.Switch:   printed(truth),
	sidecaroption.Number:   printed(anyInt),
	sidecaroption.Count:    printed(positive),
	sidecaroption.Size:     size,
	sidecaroption.Duration: duration,
	sidecaroption.Text:     text,
	sidecaroption.List:     trimmed,
}

func printed[T any](parse func(string) (T, error)) func(string) (string, error) {
	return func(s string) (string, error) {
		v, err := parse(s)
		return fmt.Sprint(v), err
	}
}

// withOptions inserts the annotations of podOptions.
func withOptions(all []Annotation) []Annotation {
	var previous string
	for _, o := range podOptions {
		after := slices.IndexFunc(all, func(a Annotation) bool { return a.Name == cmp.Or(o.After, previous) })
		all = slices.Insert(all, after+1, annotationOf(o))
		previous = o.Annotation()
	}
	return all
}

func annotationOf(o sidecaroption.Option) Annotation {
	a := Annotation{Name: o.Annotation(), Flag: "--" + o.Flag, About: cmp.Or(o.PodHelp, o.Help), NeedsCluster: o.In&sidecaroption.Compose == 0}
	switch {
	case o.Kind == sidecaroption.Switch && !o.Overrides:
		a.Default = "false"
	case o.Needs != "":
		a.Default = o.Default
	}
	a.read = func(c *Config, value string) error {
		value, err := parsers[o.Kind](value)
		if err == nil {
			c.Options = c.Options.With(o.Flag, value)
		}
		return err
	}
	return a
}

// options adds the flags of podOptions.
func (a *arguments) options(given sidecaroption.Texts) {
	for _, o := range podOptions {
		flag, value := "--"+o.Flag, given[o.Flag]
		switch {
		case value == "", o.Needs != "" && !given.IsOn(o.Needs):
		case o.Overrides:
			a.flag(flag + "=" + value)
		case o.Kind == sidecaroption.Switch:
			a.when(given.IsOn(o.Flag), flag)
		default:
			a.value(flag, value)
		}
	}
}
