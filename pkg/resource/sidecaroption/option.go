// Package sidecaroption has the table of the options that reach the sidecar as the user wrote them. The flags of daprd,
// "dapr run" and "dapr annotate", the annotations, the fields of the run file and their reference are derived from it.
// Only daprd parses the options into Values. The other programs pass them on as Texts.
package sidecaroption

import (
	"slices"
	"strings"

	"github.com/spf13/pflag"
)

// Option is an entry of the table.
type Option struct {
	// Flag is the name of the flag, without dashes. The names in the other places follow from it.
	Flag string
	Value
	// In has the places that are derived, beside the flag of daprd. A place with logic of its own defines the option itself.
	In Places
	// Help describes the option in one line. PodHelp replaces it for the annotation, and RunHelp in "dapr run".
	Help, PodHelp, RunHelp string

	// After is the annotation after which the reference lists this one. By default, it is that of the previous entry.
	After string
	// Needs is the flag of a switch. The injector passes the option, or else its default, only if that switch is on.
	Needs string
	// Overrides marks a switch that overrides the Configuration, so that the injector also passes "false".
	Overrides bool
	// RunDefault is the value that "dapr run" uses if its flag is not given.
	RunDefault string
}

// Places is a set of the places where users can set an option.
type Places uint

// The places.
const (
	Pod      Places = 1 << iota // an annotation of a pod
	Compose                     // a flag in an export for Compose, which otherwise refuses the annotation
	Annotate                    // a flag of "dapr annotate"
	Run                         // a flag of "dapr run"
	RunFile                     // a field of the run file. It needs Pod, because a deployment turns it into the annotation.

	Everywhere = Pod | Compose | Annotate | Run | RunFile
)

// In returns the options that have at least one of the places, in the order of the table.
func In(places Places) []Option {
	return slices.DeleteFunc(new(Values).table(), func(o Option) bool { return o.In&places == 0 })
}

// Define adds the flags of daprd, which set v.
func (v *Values) Define(flags *pflag.FlagSet) {
	for _, o := range v.table() {
		o.define(flags, o.Flag, o.Help)
	}
}

// Annotation returns the name of the option's annotation, without "dapr.io/".
func (o Option) Annotation() string { return strings.TrimPrefix(o.Flag, "dapr-") }

// Field returns a flag's name as a field of the run file, such as daprHTTPPort for dapr-http-port.
func Field(flag string) string {
	words := strings.Split(flag, "-")
	for i, word := range words[1:] {
		if word == "http" || word == "grpc" {
			words[i+1] = strings.ToUpper(word)
		} else {
			words[i+1] = strings.ToUpper(word[:1]) + word[1:]
		}
	}
	return strings.Join(words, "")
}
