package join

import (
	"cmp"
	"net/http"
	"net/url"
	"path"
	"slices"
	"strings"
)

// rule refuses a request of the local app. The zero value refuses nothing.
type rule struct {
	reason string
	// always says that the rule also binds a session that is the app of a holder.
	always bool
}

const alone = `; use an app id that is not deployed, or "dapr run" without --join`

const (
	noShutdown = "a session may not stop or pause the sidecar in the cluster, which others use: stop \"dapr run\" to end the session"
	noSessions = "an app may not open, list or end sessions: use \"dapr list -k\" and \"dapr stop -k --session\""
	noActors   = "a session may not host the actors of a deployed app, or write their state and timers, because it would take other people's work" + alone
	noWorkers  = "a session may not run workflows or activities of a deployed app, because it would take other people's work" + alone
	noStreams  = "a session may not open a streaming subscription of a deployed app, because it would take other people's events" + alone
	noUpdates  = "a session may not subscribe to configuration over HTTP, because the deployed app would get the updates: use the gRPC API"
)

// ruleFor returns the rule for a request to either port. It reads the path in every way in which a server might.
func ruleFor(method string, u *url.URL) rule {
	escaped := strings.Split(path.Clean("/"+cmp.Or(u.RawPath, u.EscapedPath())), "/")[1:]
	for i, segment := range escaped {
		if plain, err := url.PathUnescape(segment); err == nil {
			escaped[i] = plain
		}
	}
	plain := strings.Split(path.Clean("/"+u.Path), "/")[1:]
	return cmp.Or(ruleOfSegments(method, escaped), ruleOfSegments(method, plain))
}

func ruleOfSegments(method string, segments []string) rule {
	at := func(i int) string {
		if i < len(segments) {
			return strings.ToLower(segments[i])
		}
		return ""
	}
	switch first := at(0); {
	case first == "dapr.proto.runtime.v1.dapr":
		return ruleOfMethod(at(1))
	case first == "taskhubsidecarservice":
		if at(1) == "getworkitems" || strings.HasPrefix(at(1), "complete") {
			return rule{reason: noWorkers}
		}
		return rule{}
	case !strings.HasPrefix(first, "v1."):
		return rule{}
	}
	switch at(1) {
	case "shutdown", "pause":
		return rule{reason: noShutdown, always: true}
	case "join":
		return rule{reason: noSessions, always: true}
	case "actors":
		if method != http.MethodGet && slices.Contains([]string{"state", "timers"}, at(4)) {
			return rule{reason: noActors}
		}
	case "configuration":
		if at(3) == "subscribe" {
			return rule{reason: noUpdates}
		}
	}
	return rule{}
}

// ruleOfMethod returns the rule for a method of the gRPC service Dapr, in lower case. It holds for all versions of
// the method.
func ruleOfMethod(name string) rule {
	begins := func(prefix string) bool { return strings.HasPrefix(name, prefix) }
	switch {
	case begins("shutdown"):
		return rule{reason: noShutdown, always: true}
	case begins("subscribetopicevents"):
		return rule{reason: noStreams}
	case begins("subscribeactorevents"), begins("executeactorstatetransaction"), begins("registeractortimer"), begins("unregisteractortimer"):
		return rule{reason: noActors}
	}
	return rule{}
}
