package sidecar

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/resource/resourcecheck"
	"github.com/hyperdapr/dapr/pkg/resource/valuecheck"
	"github.com/hyperdapr/dapr/pkg/runtime/block"
	"github.com/hyperdapr/dapr/pkg/runtime/diagnostics"
	"github.com/hyperdapr/dapr/pkg/sidecar/health"
	"github.com/hyperdapr/dapr/pkg/telemetry"
	"github.com/hyperdapr/dapr/pkg/text/nearest"
)

// runChecks logs what the checks of "dapr lint" find in the app's settings. It refuses nothing.
func (s *Sidecar) runChecks(set *resource.Settings) {
	if s.o.transfer { // it loads only some of the resources
		return
	}
	// The other Configurations in a directory are not in use.
	own := slices.DeleteFunc(slices.Clone(set.Resources), func(r resource.Resource) bool { return r.Head().Kind == resource.KindConfiguration })
	names := slices.Sorted(maps.Keys(componentNames(own)))
	app := &resourcecheck.App{ID: s.o.AppID, Loads: func(*resource.Header) bool { return true }, HasPaths: true, Protocol: s.o.AppProtocol}
	mistakes := resourcecheck.Check(resourcecheck.Project{
		Resources: append(own, set.Configuration), Apps: []*resourcecheck.App{app},
		ForCluster: func(*resource.Header) bool { return s.o.Mode == ModeKubernetes },
		Sidecar:    &resourcecheck.Sidecar{MTLS: s.o.EnableMTLS, Elsewhere: func(name string) bool { return s.mayBeElsewhere(name, names) }},
	})
	for _, mistake := range mistakes {
		s.warnOnce(mistake.Error())
	}
}

// mayBeElsewhere reports whether a name that is not among the app's own components may be that of another app's. The
// operator sends only the app's own, so in a cluster that is true of any name but a near miss.
func (s *Sidecar) mayBeElsewhere(name string, own []string) bool {
	if s.o.Mode == ModeStandalone {
		return s.absent.Load().byName()[name].reason != ""
	}
	// In orders1 and orders2, the difference is meant.
	const digits = "0123456789"
	return !slices.ContainsFunc(own, func(other string) bool {
		return nearest.IsTypo(name, other) && strings.TrimRight(name, digits) != strings.TrimRight(other, digits)
	})
}

// checkDocument returns the response to a valuecheck.Request with a Document. It asks the blocks of a sidecar that has
// no ports and never starts.
func checkDocument(document string) (response string, _ error) {
	parsed, err := resource.Parse("document", []byte(document))
	if err != nil {
		return "", err
	}
	s, err := unstarted()
	if err != nil {
		return "", err
	}
	defer s.Close()
	var lines []string
	for _, r := range parsed {
		each(s.blocks, func(b block.ResourceChecker) {
			if mistake := b.CheckResource(r); mistake != nil {
				lines = append(lines, mistake.Field+": "+strings.Join(strings.Fields(mistake.Message), " "))
			}
		})
		if config, ok := r.(*resource.Configuration); ok {
			lines = append(lines, s.mistakesOfServers(config)...)
		}
	}
	return strings.Join(lines, "\n"), nil
}

// mistakesOfServers returns what checkAPI and servers.apply report, each beginning with its field.
func (s *Sidecar) mistakesOfServers(c *resource.Configuration) (lines []string) {
	if err := apiFilter(c).Validate(operations(s.blocks), widenedGroups); err != nil {
		lines = append(lines, err.Error())
	}
	if err := httpMetrics(c).Validate(); err != nil {
		lines = append(lines, fmt.Sprintf("spec.metrics.http.pathMatching: %v", err))
	}
	_, warnings := apiFilter(c).Widen(operations(s.blocks), widenedGroups)
	for _, text := range warnings {
		lines = append(lines, valuecheck.WarningPrefix+text)
	}
	return lines
}

// unstarted returns a sidecar with its blocks, which depends on nothing of this machine.
func unstarted() (*Sidecar, error) {
	env := func(name string) (string, bool) {
		if name == hostIPVariable {
			return "127.0.0.1", true
		}
		return "", false
	}
	o, err := ParseOptions([]string{"--app-id", "app"}, env)
	if err != nil {
		return nil, err
	}
	log := telemetry.Discard()
	s := &Sidecar{
		o: o, lookupEnv: env, base: log, log: log, started: time.Now(), listeners: new(listeners),
		ready: health.New(o.AppID), metrics: telemetry.NewMetrics(o.AppID), symptoms: diagnostics.New(log),
	}
	if err := s.join(); err != nil {
		return nil, err
	}
	return s, s.buildBlocks(nil)
}
