package sidecaroption

import (
	"fmt"
	"strconv"
	"time"

	"github.com/spf13/pflag"

	"github.com/hyperdapr/dapr/pkg/text/quantity"
)

// Kind is the type of an option's value.
type Kind int

// The kinds. "dapr run" passes a Number or a Count only if it is above 0.
const (
	Switch Kind = iota // off by default
	Number             // a whole number
	Count              // a whole number, 1 or more
	Size               // bytes, such as 4Mi
	Duration
	Text
	List // texts, separated by commas
)

// Value binds an option to its field of Values. Each Kind has a function that returns one.
type Value struct {
	Kind Kind
	// Default is the default of daprd, or "" if that is the zero value.
	Default string
	define  func(flags *pflag.FlagSet, name, help string)
}

func bind[T comparable](kind Kind, field *T, byDefault T, define func(*pflag.FlagSet, *T, string, T, string)) Value {
	v := Value{Kind: kind, define: func(f *pflag.FlagSet, name, help string) { define(f, field, name, byDefault, help) }}
	if byDefault != *new(T) {
		v.Default = fmt.Sprint(byDefault)
	}
	return v
}

func toggle(p *bool) Value                 { return bind(Switch, p, false, (*pflag.FlagSet).BoolVar) }
func number(p *int, byDefault int) Value   { return bind(Number, p, byDefault, (*pflag.FlagSet).IntVar) }
func count(p *int, byDefault int) Value    { return bind(Count, p, byDefault, (*pflag.FlagSet).IntVar) }
func size(p *int64, byDefault int64) Value { return bind(Size, p, byDefault, sizeVar) }

func text(p *string, byDefault string) Value {
	return bind(Text, p, byDefault, (*pflag.FlagSet).StringVar)
}

func duration(p *time.Duration, byDefault time.Duration) Value {
	return bind(Duration, p, byDefault, (*pflag.FlagSet).DurationVar)
}

func list(p *[]string) Value {
	return Value{Kind: List, define: func(f *pflag.FlagSet, name, help string) { f.StringSliceVar(p, name, nil, help) }}
}

func sizeVar(f *pflag.FlagSet, p *int64, name string, byDefault int64, help string) {
	*p = byDefault
	f.Var((*sizeFlag)(p), name, help)
}

type sizeFlag int64

func (s *sizeFlag) String() string { return strconv.FormatInt(int64(*s), 10) }
func (*sizeFlag) Type() string     { return "size" }

func (s *sizeFlag) Set(text string) error {
	n, err := quantity.Parse(text)
	*s = sizeFlag(n)
	return err
}
