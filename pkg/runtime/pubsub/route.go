package pubsub

import (
	"context"
	"errors"
	"strings"
	"sync"

	"github.com/google/cel-go/cel"

	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/runtime/condition"
)

// route sends matching events to a path of the app.
type route struct {
	match   string
	program cel.Program // nil matches every event
	path    string
}

// celEnv returns the environment of rules. It takes a millisecond to build, so only
// sidecars with rules do.
var celEnv = sync.OnceValues(func() (*cel.Env, error) {
	return cel.NewEnv(cel.Variable("event", cel.MapType(cel.StringType, cel.DynType)))
})

// newRoute compiles a rule. The error names the position in the expression.
func newRoute(rule resource.Rule) (route, error) {
	r := route{match: rule.Match, path: rule.Path}
	if strings.TrimSpace(rule.Match) == "" {
		return r, nil
	}
	env, err := celEnv()
	if err != nil {
		return r, err
	}
	r.program, err = condition.Compile(env, rule.Match, `event.type == "order"`)
	return r, err
}

// errNoRoute means that the event matches no rule and there is no default.
var errNoRoute = errors.New("no rule matches the event")

// route returns the app's path for the event. A rule that cannot be evaluated does not
// match, for example because the event does not have the field.
func (s *subscription) route(ctx context.Context, e *cloudEvent) (string, error) {
	for _, r := range s.routes {
		if r.program == nil {
			return r.path, nil
		}
		fields, err := e.decoded()
		if err != nil {
			return "", err
		}
		result, _, err := r.program.ContextEval(ctx, map[string]any{"event": fields})
		if err == nil && result.Value() == true {
			return r.path, nil
		}
	}
	return "", errNoRoute
}
