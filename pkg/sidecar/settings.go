package sidecar

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/hyperdapr/dapr/pkg/protocol/instances"
	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/resource/catalog"
	"github.com/hyperdapr/dapr/pkg/runtime/block"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
)

// source provides the Configuration and the resources.
type source interface {
	// Load reads all resources. The Configuration is nil if it has a mistake.
	Load(ctx context.Context) (resource.Loaded, error)
	// Watch calls changed when the result of Load may have changed, until the
	// context ends.
	Watch(ctx context.Context, changed func()) error
}

// load reads and checks the settings. It logs mistakes in resources and leaves
// those resources out. It returns an error for any other mistake, such as one
// in the Configuration.
func (s *Sidecar) load(ctx context.Context) (*resource.Settings, error) {
	ctx, cancel := context.WithTimeout(ctx, operatorPatience)
	defer cancel()
	s.loadWarnings = nil
	loaded, err := s.source.Load(ctx)
	if s.o.transfer {
		loaded = onlyForTransfer(loaded, s.o.AppID)
	}
	if s.o.Mode == ModeKubernetes && s.settings.Load() == nil {
		if err := checkProgram(loaded, s.base); err != nil {
			return nil, err
		}
	}
	declared := loaded.Resources
	loaded, unknown := s.withoutMistakes(loaded)
	errs := []error{err}
	strictStart := s.o.StrictComponents && s.settings.Load() == nil
	components := componentsByName(declared)
	for _, mistake := range unknown {
		c := components[mistake.Name]
		optional := mistake.Kind == resource.KindComponent && c != nil && c.Spec.IgnoreErrors
		if strictStart && !optional {
			errs = append(errs, mistake)
		} else {
			loaded.Mistakes = append(loaded.Mistakes, mistake)
		}
	}
	s.reportMistakes(loaded)
	s.opener.SetIgnored(componentsWith(loaded.Mistakes, declared))
	loaded = loaded.KeepOld(s.loaded)
	config := loaded.Configuration
	if config == nil {
		config = resource.NewConfiguration() // to report other mistakes too
	}
	s.warnLateMTLS(config)
	set := &resource.Settings{Configuration: config, Mistakes: loaded.Mistakes}
	for _, r := range loaded.Resources {
		if c, ok := r.(*resource.Component); ok {
			if reason := s.whyLeftOut(config, c); reason != "" {
				loaded.Ignored = append(loaded.Ignored, c.Ignore(reason))
				continue
			}
		}
		set.Resources = append(set.Resources, r)
	}
	if s.o.Mode == ModeKubernetes && !s.o.DisableBuiltinSecretStore {
		set.Resources = append(set.Resources, builtinSecrets())
	}
	errs = append(errs, s.checkAPI(config))
	each(s.blocks, func(b block.Checker) { errs = append(errs, b.Check(set)) })
	if err := errors.Join(errs...); err != nil {
		return nil, err
	}
	s.reportReplaced(loaded)
	s.loaded = loaded
	s.forgetAbsent(loaded.Ignored)
	s.runChecks(set)
	s.notifyOfConfigurations(loaded.Resources)
	return set, nil
}

// apply replaces the settings of the servers and the blocks. An error says what
// could not be opened.
func (s *Sidecar) apply(ctx context.Context, set *resource.Settings, limit time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	errs := []error{s.servers.apply(s, set.Configuration)}
	each(s.blocks, func(b block.Applier) { errs = append(errs, b.Apply(ctx, set)) })
	s.settings.Store(set)
	s.symptoms.SetComponents(componentNames(set.Resources))
	return errors.Join(errs...)
}

// withoutMistakes removes the components that have no driver or lose too much through a typo, and what the
// blocks refuse. It adds those components to Ignored, and returns the mistakes.
func (s *Sidecar) withoutMistakes(loaded resource.Loaded) (resource.Loaded, []*resource.Error) {
	var all []*resource.Error
	loaded.Resources = slices.DeleteFunc(slices.Clone(loaded.Resources), func(r resource.Resource) bool {
		mistakes, excused := s.mistakesIn(r)
		if len(mistakes) == 0 {
			return false
		}
		s.reportWarnings(r.Head()) // a typo among them can be the cause
		if c, ok := r.(*resource.Component); ok {
			loaded.Ignored = append(loaded.Ignored, c.Ignore(mistakes[0].Error()))
		}
		if !excused {
			all = append(all, mistakes...)
		}
		return true
	})
	return loaded, all
}

// mistakesIn returns why a resource cannot be used. It logs the harmless mistakes in the settings of a component.
// excused is true if spec.ignoreErrors makes the mistakes a warning, which it has logged too.
func (s *Sidecar) mistakesIn(r resource.Resource) (mistakes []*resource.Error, excused bool) {
	c, ok := r.(*resource.Component)
	if !ok {
		each(s.blocks, func(b block.ResourceChecker) {
			if mistake := b.CheckResource(r); mistake != nil {
				mistakes = append(mistakes, mistake)
			}
		})
		return mistakes, false
	}
	spec := specOf(c)
	spec.Sockets = s.o.sockets()
	spec.Metadata = plainSettings(c) // the others are checked when the component opens
	owner := s.owners[spec.Category()]
	if owner == nil {
		return nil, false
	}
	if err := owner.Check(spec); err != nil {
		if errors.Is(err, component.ErrOnlyInAll) {
			err = adviseAll(err)
		}
		if c.Spec.IgnoreErrors {
			s.warnOnce(err.Error() + "; ignored, because spec.ignoreErrors is set")
		}
		at := c.At("spec.type")
		return []*resource.Error{{File: at.File, Line: at.Line, Kind: c.Kind, Name: c.Name(), Message: err.Error()}}, c.Spec.IgnoreErrors
	}
	missing := catalog.CheckRequired(c)
	for _, mistake := range missing {
		s.warnOnce(mistake.Error()) // the driver may say less, and only after a while
	}
	for _, typo := range c.Warnings {
		if typo.Meant == "spec.metadata" && len(missing) > 0 { // for this type, the field is not optional
			mistakes = append(mistakes, typo)
		}
	}
	for _, mistake := range catalog.CheckSettings(c) {
		// In strict mode a mistake ends the sidecar, so a mere resemblance is not enough.
		doubtful := s.o.StrictComponents && mistake.Meant == ""
		if mistake.Harmless || doubtful {
			s.warnOnce(mistake.Error())
		} else {
			mistakes = append(mistakes, mistake)
		}
	}
	return mistakes, false
}

// plainSettings returns the settings whose values come from no secret and no variable.
func plainSettings(c *resource.Component) map[string]string {
	plain := make(map[string]string)
	for _, item := range c.Spec.Metadata {
		if item.Value != nil && item.SecretKeyRef == nil {
			plain[item.Name] = string(*item.Value)
		}
	}
	return plain
}

func (s *Sidecar) reportWarnings(h *resource.Header) {
	for _, mistake := range h.Warnings {
		s.warnOnce(fmt.Sprintf("%s %s: %s", h.Kind, h.Name(), mistake))
	}
}

// reportMistakes logs the mistakes in resources. A resource with a mistake is not
// loaded, unless the mistake is harmless.
func (s *Sidecar) reportMistakes(loaded resource.Loaded) {
	for _, mistake := range loaded.Warnings {
		s.warnOnce(mistake.Error())
	}
	if loaded.Configuration != nil {
		for _, mistake := range loaded.Configuration.Warnings {
			s.warnOnce("Configuration: " + mistake.Error())
		}
	}
	for _, r := range loaded.Resources {
		s.reportWarnings(r.Head())
	}
	logged := make(map[resource.Error]bool, len(s.loaded.Mistakes))
	for _, old := range s.loaded.Mistakes {
		logged[*old] = true
	}
	for _, mistake := range loaded.Mistakes {
		if !logged[*mistake] {
			s.log.Error(mistake.Error() + "; the document is ignored")
		}
	}
}

// reportReplaced logs which file has won over a default, and when that has ended.
func (s *Sidecar) reportReplaced(loaded resource.Loaded) {
	if slices.Equal(loaded.Replaced, s.loaded.Replaced) {
		return
	}
	for _, text := range loaded.Replaced {
		s.log.Info(text)
	}
	if len(loaded.Replaced) < len(s.loaded.Replaced) {
		s.log.Warn("a component that replaced a default has been removed, so the app uses the default again; no data is moved")
	}
}

// componentsWith returns the components that have mistakes, each with its first one. The type is known only of
// those in declared, which could be read.
func componentsWith(mistakes []*resource.Error, declared []resource.Resource) []instances.Component {
	var all []instances.Component
	byName, seen := componentsByName(declared), make(map[string]bool)
	for _, mistake := range mistakes {
		if mistake.Kind != resource.KindComponent || mistake.Name == "" || seen[mistake.Name] {
			continue
		}
		seen[mistake.Name] = true
		c := instances.Component{Name: mistake.Name, Problem: mistake.Error()}
		if d := byName[c.Name]; d != nil {
			c.Type, c.Version = d.Spec.Type, d.Spec.Version
		}
		all = append(all, c)
	}
	return all
}

func componentsByName(all []resource.Resource) map[string]*resource.Component {
	byName := make(map[string]*resource.Component)
	for _, c := range resource.Select[*resource.Component](all) {
		byName[c.Name()] = c
	}
	return byName
}

func componentNames(all []resource.Resource) map[string]bool {
	names := make(map[string]bool)
	for _, c := range resource.Select[*resource.Component](all) {
		names[c.Name()] = true
	}
	return names
}

// warnOnce logs a warning that a reload need not repeat. Only one goroutine
// reads settings.
func (s *Sidecar) warnOnce(msg string) {
	s.loadWarnings = append(s.loadWarnings, msg)
	if !s.warned[msg] {
		s.warned[msg] = true
		s.log.Warn(msg)
	}
}

// whyLeftOut logs and returns why the sidecar does not open a component without mistakes. It returns "" if it does.
func (s *Sidecar) whyLeftOut(config *resource.Configuration, c *resource.Component) (reason string) {
	spec := specOf(c)
	switch {
	case s.owners[spec.Category()] == nil:
		reason = fmt.Sprintf("the sidecar has no components of the category %q, so remove it", spec.Category())
		s.warnOnce(fmt.Sprintf("component %s (%s) is left out: %s", spec.Name, spec.Type, reason))
	case config.Denies(spec.Type, spec.Version):
		reason = "the Configuration's spec.components.deny names its type " + spec.Type
		s.warnOnce(fmt.Sprintf("component %s is left out: %s", spec.Name, reason))
	}
	return reason
}

// builtinSecrets returns the secret store that every sidecar in Kubernetes has.
func builtinSecrets() *resource.Component {
	c := &resource.Component{Spec: resource.ComponentSpec{Type: "secretstores.kubernetes", Version: "v1", IgnoreErrors: true}}
	c.Metadata.Name = builtinSecretStore
	return c
}

// defaultSecretStore is the store for references that name none.
func (s *Sidecar) defaultSecretStore() string {
	if s.o.Mode == ModeKubernetes {
		return builtinSecretStore
	}
	return ""
}

// env returns the values that references in resources can use.
func (s *Sidecar) env(secrets func(context.Context, string, string) (map[string]string, error)) resource.Env {
	return resource.Env{
		AppID: s.o.AppID, Namespace: s.o.Namespace, PodName: s.lookupEnv.get("POD_NAME"),
		LookupEnv: s.lookupWithBroker, EnvKeys: strings.Fields(s.lookupEnv.get("DAPR_ENV_KEYS")), Secret: secrets, Log: s.log,
		DefaultSecretStore: s.defaultSecretStore(), InlinedSecretStore: s.defaultSecretStore(),
	}
}
