package runfile

import (
	"cmp"
	"strconv"

	"github.com/hyperdapr/dapr/pkg/resource/sidecaroption"
)

// optionFields has pointers to the values of the fields that are only passed on to the sidecar, by name.
type optionFields map[string]any

// MoreFields implements resource.Extended.
func (s *shared) MoreFields() map[string]any {
	s.Options = optionFields{}
	for _, o := range sidecaroption.In(sidecaroption.RunFile) {
		switch name := sidecaroption.Field(o.Flag); o.Kind {
		case sidecaroption.Switch:
			s.Options[name] = new(*bool) // An app's false overrides a common true.
		case sidecaroption.Number, sidecaroption.Count:
			s.Options[name] = new(int)
		default:
			s.Options[name] = new(string)
		}
	}
	return s.Options
}

// over returns an app's own options, and the common ones that it does not set.
func (f optionFields) over(common optionFields) (given sidecaroption.Texts) {
	for _, o := range sidecaroption.In(sidecaroption.RunFile) {
		name := sidecaroption.Field(o.Flag)
		given = given.With(o.Flag, cmp.Or(f.text(name), common.text(name)))
	}
	return given
}

// text returns "" for a field that is missing, empty or the number 0.
func (f optionFields) text(name string) string {
	switch p := f[name].(type) {
	case **bool:
		if *p != nil {
			return strconv.FormatBool(**p)
		}
	case *int:
		if *p != 0 {
			return strconv.Itoa(*p)
		}
	case *string:
		return *p
	}
	return ""
}
