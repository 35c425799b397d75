package sidecar

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"time"

	"github.com/hyperdapr/dapr/pkg/protocol/symptom"
	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/runtime/block"
	"github.com/hyperdapr/dapr/pkg/runtime/diagnostics"
	"github.com/hyperdapr/dapr/pkg/runtime/httpapi"
	"github.com/hyperdapr/dapr/pkg/text/nearest"
)

// symptomsBlock serves the Recorder. That cannot import the servers, because outbound imports it.
type symptomsBlock struct {
	*diagnostics.Recorder
	process symptom.ProcessInfo
	servers func(context.Context) symptom.ServerReport
}

var (
	_ block.HTTP   = symptomsBlock{}
	_ block.Worker = symptomsBlock{}
)

// Routes implements block.HTTP.
func (b symptomsBlock) Routes() []httpapi.Route {
	return []httpapi.Route{{
		Methods: []string{http.MethodGet}, Path: symptom.Path, Group: "metadata", Version: "v1alpha1", Extends: "v1", ErrorCategory: "common",
		Name: "GetSymptoms", Handler: b.serve, YieldsToApp: true, Untraced: true,
	}}
}

func (b symptomsBlock) serve(w http.ResponseWriter, r *http.Request) error {
	switch r.URL.RawQuery {
	case symptom.ProcessQuery:
		return httpapi.WriteJSON(w, http.StatusOK, b.process)
	case symptom.ServersQuery:
		return httpapi.WriteJSON(w, http.StatusOK, b.servers(r.Context()))
	}
	return b.ServeReport(w, r)
}

func (s *Sidecar) symptomsBlock() symptomsBlock {
	return symptomsBlock{s.symptoms, symptom.ProcessInfo{Namespace: s.o.Namespace, Started: s.started}, s.serverReport}
}

// recordAbsent notes a call of a component that the app does not have. No retry helps, so it is a symptom at once.
func (s *Sidecar) recordAbsent(category, name, reason string) {
	if name == "" { // the store of actors, which has an error of its own
		return
	}
	if reason == "" {
		reason = fmt.Sprintf("the app has no %s component with this name", category)
		if set := s.settings.Load(); set != nil {
			reason += nearest.Hint(fmt.Sprintf("%.100s", name), slices.Sorted(maps.Keys(componentsByName(set.Resources))))
		}
	}
	s.symptoms.NoteMissing(symptom.Component, name)
	s.symptoms.Broken(symptom.Subject{Kind: symptom.Component, Name: name}, "", errors.New(reason))
	s.symptoms.Notify(symptom.Notice{Kind: symptom.NoticeFailure, Title: "a call of the component " + name + " has failed", Cause: reason, Explains: name})
}

// notifyOfConfigurations tells "dapr run" of the Configurations among the resources, which apply only if an app names them.
func (s *Sidecar) notifyOfConfigurations(all []resource.Resource) {
	for _, c := range resource.Select[*resource.Configuration](all) {
		s.symptoms.NotifyOnce(symptom.NoticeUnusedConfiguration, absolute([]string{c.Source.File})[0])
	}
}

// unknownActorTypes returns the actor types in Subscriptions and in Resiliency targets that no app hosts.
func (s *Sidecar) unknownActorTypes(context.Context) (found []symptom.Symptom) {
	set, placement := s.settings.Load(), s.actors.Placement()
	if set == nil || placement == nil || time.Since(s.started) < symptom.Patience {
		return nil
	}
	targets, _ := s.events.Targets()
	if len(targets) > 0 {
		placement.Connect() // the first event would do so
	}
	hosted, known := placement.HostedTypes()
	if !known {
		return nil
	}
	check := func(setting, name string, mustRun bool) {
		if meant := symptom.Meant(name, hosted); meant != "" {
			found = append(found, diagnostics.Setting(setting, "no app hosts the actor type %s; did you mean %s?", name, meant))
		} else if mustRun && !slices.Contains(hosted, name) {
			found = append(found, diagnostics.Setting(setting, "no running app hosts the actor type %s", name))
		}
	}
	for _, name := range slices.Sorted(maps.Keys(targets)) {
		// In a cluster, its app may be scaled to zero.
		check("the target "+name+" of the subscription to "+targets[name], name, s.o.Mode == ModeStandalone)
	}
	for _, r := range resource.Select[*resource.Resiliency](set.Resources) {
		for _, name := range slices.Sorted(maps.Keys(r.Spec.Targets.Actors)) {
			// Apps share a Resiliency, and need not all run.
			check("spec.targets.actors."+name+" of the Resiliency "+r.Name(), name, false)
		}
	}
	return found
}

// misspelledWorkflowTargets returns the workflows in Subscriptions whose names nearly match those of the app's.
func (s *Sidecar) misspelledWorkflowTargets(context.Context) (found []symptom.Symptom) {
	_, targets := s.events.Targets()
	for name, topic := range targets {
		if why := s.workflows.Misspelled(name); why != "" {
			found = append(found, diagnostics.Setting("the target "+name+" of the subscription to "+topic, "%s", why))
		}
	}
	return found
}

// misspelledScopes returns the resources that the app would have if a name in their scopes were slightly different.
// The operator sends only the app's own resources, so a cluster has none.
func (s *Sidecar) misspelledScopes(context.Context) (found []symptom.Symptom) {
	if s.o.Mode != ModeStandalone {
		return nil
	}
	all, _ := resource.LoadFolders(s.o.ResourcesPaths, resource.Filter{AllApps: true}) // load has logged the mistakes
	for _, r := range all {
		h := r.Head()
		for _, id := range h.Scopes {
			if !h.InScope(s.o.AppID) && symptom.Meant(id, []string{s.o.AppID}) != "" {
				text := fmt.Sprintf("%s: the %s %s is for %s; did you mean %s?", h.At("scopes"), h.Kind, h.Name(), id, s.o.AppID)
				found = append(found, symptom.Symptom{Subject: symptom.Subject{Kind: symptom.Scope, Name: id}, Error: text})
			}
		}
	}
	return found
}

// cutOffSubscriptions returns the subscriptions, input bindings and configuration stores whose problem has outlasted a
// restart of their server. They pause while the app is down, which lastingAppOutage reports.
func (s *Sidecar) cutOffSubscriptions(context.Context) (found []symptom.Symptom) {
	if s.appOutage.Load() != nil {
		return nil
	}
	for _, e := range symptom.ReadNotReceiving(s.describe().GetExtendedMetadata()) {
		if time.Since(e.Since) >= symptom.Patience {
			subject := symptom.Subject{Kind: symptom.NotReceiving, Name: e.Component, Topic: e.Topic}
			found = append(found, symptom.Symptom{Subject: subject, Error: e.Reason, Since: e.Since})
		}
	}
	return found
}
