// Package apifilter decides which API operations a sidecar offers, based on the
// allow and deny lists of its Configuration.
package apifilter

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/hyperdapr/dapr/pkg/text/nearest"
)

// The protocols of the API, as rules name them.
const (
	HTTP = "http"
	GRPC = "grpc"
)

// Rule selects operations. The zero value selects none.
type Rule struct {
	// Name is a group, such as "state", or the beginning of the paths of HTTP
	// routes, such as "publish/bulk". It may begin with the version.
	Name string
	// Version is "v1", "v1alpha1" or "v1beta1", or "v1.0" and "v1.0-alpha1" as
	// in a path. Empty means every version.
	Version string
	// Protocol is HTTP or GRPC. Empty means both.
	Protocol string
}

// Filter holds both lists. The zero value allows everything.
type Filter struct {
	// Allowed, if it has a rule for the operation's protocol, allows only the
	// operations that its rules select.
	Allowed []Rule
	// Denied takes precedence over Allowed.
	Denied []Rule
}

// Operation is one operation of the API.
type Operation struct {
	Protocol string
	Group    string
	Version  string
	// Path is the pattern of the HTTP route, with the version. It is empty for gRPC.
	Path string
	// Extends is another version of the group, whose data the operation reaches too. A rule that denies that
	// version also denies the operation. It is empty for the operations of Dapr.
	Extends string
}

// Allows reports whether the sidecar offers the operation.
func (f Filter) Allows(op Operation) bool {
	names := func(r Rule) bool { return r.names(op) }
	extended := op
	extended.Version = cmp.Or(op.Extends, op.Version)
	if slices.ContainsFunc(f.Denied, func(r Rule) bool { return r.names(op) || r.names(extended) }) {
		return false
	}
	concerns := func(r Rule) bool { return r.concerns(op.Protocol) }
	return !slices.ContainsFunc(f.Allowed, concerns) || slices.ContainsFunc(f.Allowed, names)
}

// Validate returns an error for a rule with a mistake, and for a deny rule that
// would deny nothing. operations lists all that the API offers. later are groups that may
// have such a rule: those that it does not have yet, and those for Widen.
func (f Filter) Validate(operations []Operation, later []string) error {
	groups := slices.Clone(later)
	for _, op := range operations {
		groups = append(groups, op.Group)
	}
	slices.Sort(groups)
	groups = slices.Compact(groups)
	for _, list := range []struct {
		field string
		rules []Rule
	}{{"allowed", f.Allowed}, {"denied", f.Denied}} {
		for i, r := range list.rules {
			if err := r.validate(groups); err != nil {
				return fmt.Errorf("spec.api.%s[%d].%w", list.field, i, err)
			}
		}
	}
	for i, r := range f.Denied {
		if !slices.Contains(later, r.group()) && !slices.ContainsFunc(operations, r.names) {
			return fmt.Errorf("spec.api.denied[%d] denies nothing: the API has no operation with this name, version and protocol", i)
		}
	}
	return nil
}

// Widen returns the filter in which each deny rule about one of the groups that would deny nothing denies its whole
// group for its protocol, and a warning for each such rule.
func (f Filter) Widen(operations []Operation, groups []string) (widened Filter, warnings []string) {
	f.Denied = slices.Clone(f.Denied)
	for i, r := range f.Denied {
		if slices.Contains(groups, r.group()) && !slices.ContainsFunc(operations, r.names) {
			f.Denied[i] = Rule{Name: r.group(), Protocol: r.Protocol}
			warnings = append(warnings, fmt.Sprintf(
				"spec.api.denied[%d] matches no operation by its name, version and protocol, so it denies all of %q; correct or remove it", i, r.group()))
		}
	}
	return f, warnings
}

func (r Rule) concerns(protocol string) bool {
	return r.Protocol == "" || strings.EqualFold(r.Protocol, protocol)
}

func (r Rule) names(op Operation) bool {
	version, name := r.parse()
	if name == "" || !r.concerns(op.Protocol) || version != "" && version != canonical(op.Version) {
		return false
	}
	fixed, _, _ := strings.Cut(op.Path, "{")
	_, path, _ := strings.Cut(strings.TrimPrefix(fixed, "/"), "/")
	return name == op.Group || strings.HasPrefix(path+"/", name+"/")
}

// parse returns the canonical version, which may be empty, and the name without it.
func (r Rule) parse() (version, name string) {
	name = strings.ToLower(strings.Trim(r.Name, "/"))
	if first, rest, _ := strings.Cut(name, "/"); rest != "" && slices.Contains(versions, canonical(first)) {
		return canonical(first), rest
	}
	return canonical(r.Version), name
}

// group returns the group that the rule concerns.
func (r Rule) group() string {
	_, name := r.parse()
	group, _, _ := strings.Cut(name, "/")
	return group
}

// canonical converts a version from a path: "v1.0-alpha1" becomes "v1alpha1".
func canonical(version string) string {
	version = strings.ToLower(version)
	version = strings.Replace(version, ".0", "", 1)
	return strings.Replace(version, "-", "", 1)
}

// The versions and protocols of the API, as rules may name them.
var (
	versions  = []string{"v1", "v1alpha1", "v1alpha2", "v1beta1"}
	protocols = []string{HTTP, GRPC}
)

func (r Rule) validate(groups []string) error {
	if err := known("name", r.group(), groups); err != nil {
		return err
	}
	if version, _ := r.parse(); version != "" {
		if err := known("version", version, versions); err != nil {
			return err
		}
	}
	if r.Protocol != "" {
		return known("protocol", strings.ToLower(r.Protocol), protocols)
	}
	return nil
}

func known(field, value string, names []string) error {
	if slices.Contains(names, value) {
		return nil
	}
	if n := nearest.Name(value, names); n != "" {
		return fmt.Errorf("%s: %q is unknown; did you mean %q?", field, value, n)
	}
	return fmt.Errorf("%s: %q is unknown; use one of %s", field, value, strings.Join(names, ", "))
}
