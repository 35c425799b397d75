package tracetree

import (
	"cmp"
	"net/http"
	"regexp"
	"strings"

	"github.com/hyperdapr/dapr/pkg/telemetry/genai"
	"github.com/hyperdapr/dapr/pkg/telemetry/zipkin"
)

// Title says what a span does. The names that sidecars export are Dapr's, such as "CallLocal/shop/orders", and Zipkin
// puts them into lower case. Any other name stays as it is.
func Title(s zipkin.Span) string {
	if c := CallOf(s); c != nil && c.Component != "" { // a span of the sidecar
		if c.Tool != "" {
			return "Tool " + c.Tool + " (" + c.Component + ")"
		}
		return "Model " + cmp.Or(s.Tags[genai.RequestModel], c.Model, c.Provider) + " (" + c.Component + ")"
	}
	if kind, name, ok := strings.Cut(s.Name, "||"); ok {
		if words := map[string]string{"create_orchestration": "Start workflow ", "orchestration": "Workflow ", "activity": "Activity "}[kind]; words != "" {
			return words + name
		}
	}
	kind, rest, _ := strings.Cut(s.Name, "/")
	target, method, _ := strings.Cut(rest, "/")
	switch strings.ToLower(kind) {
	case "calllocal":
		if s.Kind == "SERVER" {
			return "Handle /" + method
		}
		return "Invoke " + target + " /" + method
	case "callactor":
		return "Actor " + target + ": " + method
	case "pubsub":
		return "Receive from " + rest
	case "bindings":
		return "Input binding " + rest
	case "job":
		return "Job " + rest
	case "":
		return cmp.Or(grpcTitle(s), httpTitle(s), s.Name, s.ID)
	}
	return s.Name
}

var (
	daprMethod = regexp.MustCompile(`^/(?:dapr\.proto\.runtime\.v1\.Dapr|TaskHubSidecarService)/(\w+?)(?:(?:Alpha|Beta)\d)?$`)
	capital    = regexp.MustCompile(`\B[A-Z]`)
)

// grpcTitle returns "" unless the span records a call of the gRPC API.
func grpcTitle(s zipkin.Span) string {
	m := daprMethod.FindStringSubmatch(s.Tags["dapr.api"])
	if m == nil {
		return ""
	}
	if topic := s.Tags["messaging.destination.name"]; topic != "" {
		return "Publish to " + topic
	}
	title := capital.ReplaceAllStringFunc(m[1], func(c string) string { return " " + strings.ToLower(c) })
	if component := s.Tags["db.name"]; component != "" {
		title += " (" + component + ")"
	}
	return title
}

// httpTitle returns "" unless the span records a call of the HTTP API, whose path is /v1.0/API/COMPONENT/REST.
func httpTitle(s zipkin.Span) string {
	verb, path, _ := strings.Cut(s.Tags["dapr.api"], " ")
	parts := strings.SplitN(path, "/", 5)
	if len(parts) < 3 || !strings.HasPrefix(parts[1], "v1.0") {
		return ""
	}
	parts = append(parts, "", "")
	api, component, rest := parts[2], parts[3], parts[4]
	action := cmp.Or(map[string]string{http.MethodGet: "Get", http.MethodDelete: "Delete"}[verb], "Save")
	switch api {
	case "state":
		title := strings.TrimSpace(action + " state " + rest)
		if action == "Save" {
			title = cmp.Or(map[string]string{"bulk": "Get bulk state", "transaction": "State transaction", "query": "Query state"}[rest], title)
		}
		return title + " (" + component + ")"
	case "publish":
		return "Publish to " + cmp.Or(s.Tags["messaging.destination.name"], rest)
	case "secrets":
		return "Get secret " + rest + " (" + component + ")"
	case "bindings":
		return "Output binding " + component
	case "conversation":
		return "Converse (" + component + ")"
	case "jobs":
		return action + " job " + component
	case "workflows":
		if name, starts := strings.CutSuffix(rest, "/start"); starts {
			return "Start workflow " + name
		}
		if id, change, ok := strings.Cut(rest, "/"); ok {
			return "Workflow " + id + ": " + change
		}
	case "workflow-instances": // the routes of "dapr workflow" have the instance in place of a component
		if component == "" {
			return "Start workflow"
		}
		return "Workflow " + component + ": " + rest
	}
	return verb + " " + strings.TrimPrefix(path, "/"+parts[1]+"/")
}
