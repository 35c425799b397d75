package security

import (
	"cmp"
	"fmt"
	"net/url"
	"path"
	"slices"
	"strings"
)

// defaultNamespace is the namespace of apps that are given none.
const defaultNamespace = "default"

// AccessRules say which apps may call this app. The zero value allows all.
type AccessRules struct {
	// DefaultAction is "allow" or "deny" and applies to callers without an entry in
	// Apps. Empty means deny if there are entries, and allow if there are none.
	DefaultAction string
	Apps          []AppRules
	// HTTP says that the app speaks HTTP and not gRPC. Then the case of paths is
	// ignored, and OperationRule.Verbs apply.
	HTTP bool
	// Namespace and TrustDomain are those of this app. Empty means "default" and DefaultTrustDomain.
	Namespace, TrustDomain string
	// InProject says that Namespace is that of an isolated project. Its files cannot name it, so it also has the rules
	// for "default".
	InProject bool
	// IgnoreTrustDomains is for a sidecar whose callers all get DefaultTrustDomain, whatever their Configurations say.
	IgnoreTrustDomains bool
}

// AppRules are the rules for one calling app.
type AppRules struct {
	// An empty Namespace means that of this app. An empty TrustDomain means that of this app, or DefaultTrustDomain.
	// What such rules deny is also denied to the app in the namespace "default", and in all trust domains.
	TrustDomain, Namespace, AppID string
	// DefaultAction applies to calls that match no operation. Empty means
	// AccessRules.DefaultAction.
	DefaultAction string
	Operations    []OperationRule
}

// OperationRule allows or denies some methods of the app.
type OperationRule struct {
	// Name is a path, or the full name of a gRPC method. The rule also applies to all
	// paths below Name. In a segment "*" matches any text. A last segment "*" matches
	// one segment, or none, and "**" also matches everything below.
	Name string
	// Verbs are the HTTP methods to which the rule applies, in capitals. "*" means all
	// of them. A rule without verbs does not apply to HTTP apps.
	Verbs []string
	// Action is "allow" or "deny". Empty means deny.
	Action string
}

// Decision is the result of Policy.Allow.
type Decision struct {
	Allowed bool
	// ByApp reports that the rules for the calling app decided, and not
	// AccessRules.DefaultAction.
	ByApp bool
	// Reason is the second half of the sentence "The call is denied: …".
	Reason string
}

// Policy decides about calls according to AccessRules. It is safe for concurrent
// use.
type Policy struct {
	http         bool
	allowDefault bool
	apps         map[ID]appPolicy // the keys have no trust domain, and may have no namespace
	own          ID               // without an app ID
	inProject    bool
	anyDomain    bool
	// readsPaths says that a rule names an operation. Otherwise only the caller decides.
	readsPaths bool
	warnings   []string
}

type appPolicy struct {
	field        string
	trustDomain  string
	allowDefault bool
	paths        pathNode
}

// NewPolicy returns the policy for the rules. An error names the invalid field.
func NewPolicy(r AccessRules) (*Policy, error) {
	allowDefault, err := action("defaultAction", r.DefaultAction, len(r.Apps) == 0)
	if err != nil {
		return nil, err
	}
	p := &Policy{http: r.HTTP, allowDefault: allowDefault, apps: make(map[ID]appPolicy), inProject: r.InProject, anyDomain: r.IgnoreTrustDomains}
	p.own = ID{TrustDomain: cmp.Or(r.TrustDomain, DefaultTrustDomain), Namespace: cmp.Or(r.Namespace, defaultNamespace)}
	for i, app := range r.Apps {
		id := ID{Namespace: app.Namespace, AppID: app.AppID}
		if p.own.Namespace == defaultNamespace { // both spellings are the same entry
			id.Namespace = cmp.Or(id.Namespace, defaultNamespace)
		}
		ap := appPolicy{field: fmt.Sprintf("policies[%d]", i), trustDomain: app.TrustDomain}
		if ap.allowDefault, err = action(ap.field+".defaultAction", app.DefaultAction, allowDefault); err != nil {
			return nil, err
		}
		p.readsPaths = p.readsPaths || len(app.Operations) > 0
		operations := make([]*operation, len(app.Operations))
		for j, rule := range app.Operations {
			o := &operation{OperationRule: rule, field: fmt.Sprintf("%s.operations[%d]", ap.field, j)}
			if o.allow, err = action(o.field+".action", rule.Action, false); err != nil {
				return nil, err
			}
			ap.paths.add(p.segments(p.pattern(rule.Name)), o)
			operations[j] = o
		}
		for _, o := range operations {
			p.warn(&ap, o)
		}
		if earlier, twice := p.apps[id]; twice {
			p.warnings = append(p.warnings, fmt.Sprintf("accessControl.%s is ignored, because %s is for the same app and namespace", earlier.field, ap.field))
		}
		p.apps[id] = ap
	}
	return p, nil
}

func action(field, value string, otherwise bool) (allow bool, err error) {
	switch strings.ToLower(value) {
	case "":
		return otherwise, nil
	case "allow":
		return true, nil
	case "deny":
		return false, nil
	}
	return false, fmt.Errorf("accessControl.%s %q: use allow or deny", field, value)
}

// Warnings returns a text for each operation that has less effect than it seems.
func (p *Policy) Warnings() []string { return p.warnings }

func (p *Policy) warn(app *appPolicy, o *operation) {
	warn := func(format string, args ...any) {
		p.warnings = append(p.warnings, fmt.Sprintf("accessControl.%s (%s) ", o.field, o.Name)+fmt.Sprintf(format, args...))
	}
	if o.Action == "" {
		warn("has no action and therefore denies calls: set action to allow or deny")
	}
	if p.http && len(o.Verbs) == 0 {
		warn("has no effect, because it has no httpVerb: use httpVerb: ['*'] for all HTTP methods")
		return
	}
	for _, verb := range o.Verbs {
		if p.http && verb != strings.ToUpper(verb) {
			warn("has the httpVerb %q, which matches no call: write %s", verb, strings.ToUpper(verb))
		}
	}
	// A path that the rule is meant for: its own name, without wildcards.
	example := p.segments(path.Clean("/" + strings.ReplaceAll(p.pattern(o.Name), "*", "x")))
	switch first := app.paths.find(example); {
	case first == nil:
		warn("matches no call: begin its name with one slash and do not end it with one; \"*\" alone can only be the last segment")
	case first != o && (first.allow != o.allow || !slices.Equal(first.Verbs, o.Verbs)):
		warn("is ignored for calls that %s (%s) matches: a path above comes first, then the order in the list", first.field, first.Name)
	}
}

// AllowsAll reports whether the policy allows every call.
func (p *Policy) AllowsAll() bool { return p.allowDefault && len(p.apps) == 0 }

// Allow decides about a call. caller is nil when the caller has no certificate. verb
// is the HTTP method; it is ignored if the app speaks gRPC.
func (p *Policy) Allow(caller *ID, method, verb string) Decision {
	if caller == nil {
		return Decision{Allowed: p.allowDefault, Reason: "the caller has no certificate, so the default action applies"}
	}
	app, fit := p.policyFor(*caller)
	hint := ""
	if fit != fitsNot {
		decision := p.decide(app, caller, method, verb)
		if fit == fitsFully || !decision.Allowed {
			return decision
		}
		hint = fmt.Sprintf("; if accessControl.%s is meant, add this namespace and trustDomain to it", app.field)
	}
	return Decision{Allowed: p.allowDefault, Reason: fmt.Sprintf("there is no policy for %s, so the default action applies%s", caller, hint)}
}

// fit says how much of a policy applies to a caller.
type fit int

const (
	fitsNot fit = iota
	// fitsDenials is for a caller that the policy may mean, because it omits the namespace or the trust domain.
	fitsDenials
	fitsFully
)

// policyFor returns the policy for a caller. One that names the caller's namespace comes first.
func (p *Policy) policyFor(caller ID) (appPolicy, fit) {
	isNeighbour := caller.Namespace == p.own.Namespace
	for _, candidate := range []struct {
		namespace string
		applies   bool
		fit       fit
	}{
		{caller.Namespace, true, fitsFully},
		{"", isNeighbour, fitsFully},
		{defaultNamespace, isNeighbour && p.inProject, fitsFully},
		{"", caller.Namespace == defaultNamespace, fitsDenials},
	} {
		app, found := p.apps[ID{Namespace: candidate.namespace, AppID: caller.AppID}]
		overall := min(candidate.fit, p.fitOfDomain(app.trustDomain, caller.TrustDomain))
		if found && candidate.applies && overall != fitsNot {
			return app, overall
		}
	}
	return appPolicy{}, fitsNot
}

// fitOfDomain compares the trust domain of a policy, which may be empty, with that of a caller.
func (p *Policy) fitOfDomain(written, actual string) fit {
	switch {
	case written == actual, p.anyDomain && actual == DefaultTrustDomain:
		return fitsFully
	case written != "":
		return fitsNot
	case actual == p.own.TrustDomain, actual == DefaultTrustDomain:
		return fitsFully
	}
	// A caller chooses its trust domain, and must not escape a denial by that.
	return fitsDenials
}

// decide applies the policy for an app.
func (p *Policy) decide(app appPolicy, caller *ID, method, verb string) Decision {
	o := app.paths.find(p.segments(path.Clean("/" + method)))
	if o == nil || p.http && !slices.Contains(o.Verbs, "*") && !slices.Contains(o.Verbs, verb) {
		return Decision{Allowed: app.allowDefault, ByApp: true, Reason: fmt.Sprintf("no operation of the policy for %s matches, so its default action applies", caller)}
	}
	return Decision{Allowed: o.allow, ByApp: true, Reason: fmt.Sprintf("the operation %s of the policy for %s decides", o.Name, caller)}
}

// pattern returns the name of an operation as the rules see the path of a call: unescaped, for an HTTP app. An escaped
// star stays as it is, so that it never becomes a wildcard.
func (p *Policy) pattern(name string) string {
	plain, err := url.PathUnescape(name)
	if !p.http || err != nil || strings.Count(plain, "*") != strings.Count(name, "*") {
		return name
	}
	return plain
}

func (p *Policy) segments(name string) []string {
	if p.http {
		name = strings.ToLower(name)
	}
	return strings.Split(strings.TrimPrefix(name, "/"), "/")
}

type operation struct {
	OperationRule
	field string
	allow bool
}

// pathNode is a segment in the tree of all operations. Its search follows the rules
// of Dapr, which existing Configurations were tested with.
type pathNode struct {
	segment   string
	children  []*pathNode // in the order of the list of operations
	operation *operation  // whose name ends here; nil if none does
}

func (n *pathNode) add(path []string, o *operation) {
	for _, segment := range path {
		i := slices.IndexFunc(n.children, func(c *pathNode) bool { return c.segment == segment })
		if i < 0 {
			i = len(n.children)
			n.children = append(n.children, &pathNode{segment: segment})
		}
		n = n.children[i]
	}
	if n.operation == nil { // otherwise the first operation with a name counts
		n.operation = o
	}
}

// find returns the operation that applies to the path, or nil. In each segment it
// follows only the first child that matches.
func (n *pathNode) find(path []string) *operation {
	for i, segment := range path {
		last := i == len(path)-1
		next := slices.IndexFunc(n.children, func(c *pathNode) bool {
			return (c.segment != "*" || last) && matches(c.segment, segment)
		})
		if next < 0 {
			return nil
		}
		if n = n.children[next]; n.operation != nil {
			return n.operation
		}
	}
	// "/a/*" and "/a/**" also match "/a".
	for _, c := range n.children {
		if strings.Trim(c.segment, "*") == "" && c.segment != "" {
			return c.operation
		}
	}
	return nil
}

// matches reports whether the segment matches the pattern, in which each "*" stands
// for any text.
func matches(pattern, segment string) bool {
	parts := strings.Split(pattern, "*")
	segment, ok := strings.CutPrefix(segment, parts[0])
	if !ok || len(parts) == 1 {
		return ok && segment == ""
	}
	for _, part := range parts[1 : len(parts)-1] {
		if _, segment, ok = strings.Cut(segment, part); !ok {
			return false
		}
	}
	return strings.HasSuffix(segment, parts[len(parts)-1])
}
