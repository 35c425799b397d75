package sidecar

import (
	"cmp"
	"fmt"
	"net"
	"net/url"
	"path/filepath"
	"slices"
	"strings"

	kitstrings "github.com/dapr/kit/strings"

	"github.com/hyperdapr/dapr/pkg/blocks/middleware"
	"github.com/hyperdapr/dapr/pkg/network/freeport"
	"github.com/hyperdapr/dapr/pkg/protocol/instances"
	"github.com/hyperdapr/dapr/pkg/resource"
)

// maxReported limits the errors and the warnings in the registry, which every command and every sidecar reads.
// longestReported is the limit for each, in characters.
const maxReported, longestReported = 20, 1000

// reportSettings tells the registry what the last load has found. refused is why its result is not in use, or nil.
func (s *Sidecar) reportSettings(refused error) {
	if s.registration == nil {
		return
	}
	set := s.settings.Load()
	var errs []string
	if refused != nil {
		errs = append(errs, refused.Error())
	}
	for _, mistake := range set.Mistakes {
		errs = append(errs, mistake.Error())
	}
	warnings := append(middleware.Undeclared(set), s.loadWarnings...)
	report := instances.Settings{
		Folders: absolute(s.o.ResourcesPaths), Configurations: absolute(s.o.ConfigPaths),
		Errors: bounded(errs), Warnings: bounded(warnings), Replaced: bounded(s.loaded.Replaced), Off: s.missingComponents(set),
	}
	for what, reason := range offInConfiguration(set.Configuration, report.Configurations, s.tracer.On()) {
		report.Off[what] = reason
	}
	if err := s.registration.SetSettings(report); err != nil {
		s.log.Warn("`dapr doctor` does not see the mistakes in this app's resources: " + err.Error())
	}
}

func absolute(paths []string) []string {
	var all []string
	for _, path := range paths {
		full, _ := filepath.Abs(path) // it fails only without a working directory
		all = append(all, cmp.Or(full, path))
	}
	return all
}

func bounded(texts []string) []string {
	var all []string
	for _, text := range texts[:min(len(texts), maxReported)] {
		all = append(all, fmt.Sprintf("%.*s", longestReported, text))
	}
	if more := len(texts) - maxReported; more > 0 {
		all = append(all, fmt.Sprintf("%d more are in the sidecar's log", more))
	}
	return all
}

// offInConfiguration returns the defaults that a Configuration turns off. traced tells that the sidecar makes spans.
func offInConfiguration(c *resource.Configuration, files []string, traced bool) map[instances.Default]string {
	const (
		rate   = `spec.tracing.samplingRate to "1"`
		zipkin = "spec.tracing.zipkin.endpointAddress to http://localhost:9411/api/v2/spans"
	)
	off := make(map[instances.Default]string)
	its := "its Configuration " + strings.Join(files, ", ")
	spec := c.Spec.Tracing
	here := onThisMachine(spec.Zipkin.EndpointAddress) || onThisMachine(spec.Otel.EndpointAddress)
	switch share, _ := spec.Share(); { // the Configuration's warnings have the error
	case len(files) == 0:
		off[instances.DefaultTraces] = "it has no Configuration, so this machine gets no traces of it; give it one that sets " + rate + " and " + zipkin
	case !traced && !here:
		off[instances.DefaultTraces] = its + " does not turn tracing on; set " + rate + " and " + zipkin
	case !traced:
		off[instances.DefaultTraces] = its + " does not turn tracing on; set " + rate
	case !here:
		off[instances.DefaultTraces] = its + " sends no traces to this machine; set " + zipkin
	case share > 0 && share < 1:
		off[instances.DefaultTraces] = fmt.Sprintf("%s traces only %.4g%% of the requests; set %s", its, share*100, rate)
	}
	if !c.MetricsEnabled() {
		off[instances.DefaultMetrics] = its + " turns metrics off; set spec.metrics.enabled to true"
	}
	if !c.FeatureEnabled("HotReload") {
		off[instances.DefaultHotReload] = its + " turns hot reload off, so changed files have no effect; remove HotReload from spec.features, and run the app again"
	}
	return off
}

// onThisMachine reports whether a URL or HOST:PORT is on this machine.
func onThisMachine(address string) bool {
	if u, err := url.Parse(address); err == nil && u.Host != "" {
		address = u.Host
	}
	host, _, err := net.SplitHostPort(address)
	return err == nil && freeport.IsLoopback(host)
}

// missingComponents returns the defaults that the app lacks because it has its own directories, or mistakes in them.
func (s *Sidecar) missingComponents(set *resource.Settings) map[instances.Default]string {
	off := make(map[instances.Default]string)
	own := resource.Select[*resource.Component](set.Resources)
	hidden, whyHidden := s.hiddenComponents()
	hidden = slices.DeleteFunc(hidden, func(c *resource.Component) bool { // the app cannot have two of one name
		return slices.ContainsFunc(own, func(other *resource.Component) bool { return other.Name() == c.Name() }) ||
			slices.ContainsFunc(set.Mistakes, func(m *resource.Error) bool { return m.Kind == resource.KindComponent && m.Name == c.Name() })
	})
	for _, c := range hidden {
		off[instances.DefaultComponent(c.Name())] = whyHidden
	}
	ignoredStore := slices.IndexFunc(s.loaded.Ignored, func(c resource.IgnoredComponent) bool { return c.ForActors })
	for _, d := range []struct {
		what instances.Default
		noun string
		is   func(*resource.Component) bool
	}{
		{instances.DefaultState, "state store", isStateStore},
		{instances.DefaultActorState, "state store for actors and workflows", isActorStore},
		{instances.DefaultPubSub, "pub/sub component", func(c *resource.Component) bool { return specOf(c).Category() == "pubsub" }},
	} {
		switch lacks := "it has no " + d.noun; {
		case slices.ContainsFunc(own, d.is):
		case d.what == instances.DefaultActorState && ignoredStore >= 0:
			off[d.what] = fmt.Sprintf("%s, because %.*s", lacks, longestReported, s.loaded.Ignored[ignoredStore])
		case d.what == instances.DefaultActorState && slices.ContainsFunc(own, isStateStore):
			store := own[slices.IndexFunc(own, isStateStore)]
			off[d.what] = fmt.Sprintf(`%s; add the metadata actorStateStore with the value "true" to one, such as %s in %s`, lacks, store.Name(), store.Source)
		case len(set.Mistakes) > 0:
			off[d.what] = lacks + `, and its sidecar has left out resources with mistakes; "dapr doctor" names them`
		case slices.ContainsFunc(hidden, d.is):
			off[d.what] = lacks + ", because " + whyHidden
		}
	}
	return off
}

func isStateStore(c *resource.Component) bool { return specOf(c).Category() == "state" }

// isActorStore takes a value from a secret or a variable for true.
func isActorStore(c *resource.Component) bool {
	return isStateStore(c) && slices.ContainsFunc(c.Spec.Metadata, func(p resource.NameValuePair) bool {
		return strings.EqualFold(p.Name, "actorStateStore") && (p.Value == nil || kitstrings.IsTruthy(string(*p.Value)))
	})
}
