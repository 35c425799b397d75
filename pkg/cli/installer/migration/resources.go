package migration

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/hyperdapr/dapr/embed"
	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubernetes"
	"github.com/hyperdapr/dapr/pkg/cli/installer"
	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/resource/catalog"
	"github.com/hyperdapr/dapr/pkg/resource/valuecheck"
)

// readResources returns the objects of Dapr's kinds that the control plane serves.
func (m *Migration) readResources(ctx context.Context) ([]*unstructured.Unstructured, error) {
	definitions, err := kubernetes.ReadObjects(embed.CRDs())
	if err != nil {
		return nil, err
	}
	kinds, err := m.cluster.InstalledCRDs(ctx, definitions)
	var all []*unstructured.Unstructured
	for _, kind := range kinds {
		for i := range kind.Objects {
			if o := &kind.Objects[i]; m.record.Scope == "" || o.GetNamespace() == m.record.Scope {
				all = append(all, o)
			}
		}
	}
	return all, err
}

// checkResources reads the objects as a sidecar would, and looks for what behaves otherwise than in Dapr. It returns the
// resources that can be used.
func checkResources(objects []*unstructured.Unstructured, f *Findings) (usable []resource.Resource) {
	for _, o := range objects {
		subject := fmt.Sprintf("%s %s/%s", o.GetKind(), o.GetNamespace(), o.GetName())
		text, err := installer.Backup([]*unstructured.Unstructured{o})
		var parsed []resource.Resource
		if err == nil {
			parsed, err = resource.Parse(subject, text)
		}
		f.mistakes(subject, err)
		for _, r := range parsed {
			for _, warning := range r.Head().Warnings {
				f.mistakes(subject, warning)
			}
			switch r := r.(type) {
			case *resource.Component:
				checkComponent(subject, r, f)
			case *resource.Configuration:
				checkConfiguration(subject, r, f)
			}
		}
		usable = append(usable, parsed...)
	}
	checkSubscriptions(usable, f)
	return usable
}

// checkSubscriptions reports the metadata for which a sidecar would refuse a subscription.
func checkSubscriptions(all []resource.Resource, f *Findings) {
	types := make(map[[2]string]string)
	for _, c := range resource.Select[*resource.Component](all) {
		types[[2]string{c.Namespace(), c.Name()}] = c.Spec.Type
	}
	for _, s := range resource.Select[*resource.Subscription](all) {
		if err := catalog.CheckSubscription(types[[2]string{s.Namespace(), s.Spec.PubsubName}], s.Spec.Metadata); err != nil {
			f.problem("Subscription %s/%s: spec.metadata: %v", s.Namespace(), s.Name(), err)
		}
	}
}

// mistakes adds each error in a joined one, without the line of a file that the user has never seen.
func (f *Findings) mistakes(subject string, err error) {
	if joined, ok := err.(interface{ Unwrap() []error }); ok {
		for _, e := range joined.Unwrap() {
			f.mistakes(subject, e)
		}
		return
	}
	var mistake *resource.Error
	switch {
	case err == nil:
	case !errors.As(err, &mistake):
		f.problem("%s: %v", subject, err)
	case mistake.Harmless:
		f.warn("%s: %s: %s", subject, mistake.Field, mistake.Message)
	default:
		f.problem("%s: %s: %s", subject, mistake.Field, mistake.Message)
	}
}

// setting returns the value of a component's setting, which is "" if it is in a secret, and whether it is set.
func setting(c *resource.Component, name string) (value string, set bool) {
	for _, item := range c.Spec.Metadata {
		if !strings.EqualFold(item.Name, name) {
			continue
		}
		if item.Value == nil {
			return "", true
		}
		return string(*item.Value), *item.Value != ""
	}
	return "", false
}

func checkComponent(subject string, c *resource.Component, f *Findings) {
	if mistake := catalog.CheckType(c); mistake != nil {
		// One of Dapr's types without a driver is harmless to a sidecar, but not to the app that has used it so far.
		mayBePluggable := mistake.Message != catalog.Unknown(c.Spec.Type, c.Spec.Version).Error()
		mistake.Harmless = mistake.Harmless && mayBePluggable
		f.mistakes(subject, mistake)
		return
	}
	for _, mistake := range slices.Concat(catalog.CheckSettings(c), catalog.CheckRequired(c)) {
		f.mistakes(subject, mistake)
	}
	prefix, _ := setting(c, "keyPrefix")
	lower := strings.ToLower(prefix)
	if prefix != lower && !slices.Contains([]string{"appid", "name", "namespace", "none"}, lower) {
		f.problem("%s: Dapr stores its keys with keyPrefix in lower case, and this sidecar would not find them; change it to %q", subject, lower)
	}
	_, hasClient := setting(c, "clientID")
	if strings.HasPrefix(catalog.Canonical(c.Spec.Type), "pubsub.mqtt") && !hasClient {
		f.problem("%s: each topic would get a new session, without the events in Dapr's; set clientID to the consumerID, which is the app's id by default", subject)
	}
	if _, encrypts := setting(c, "primaryEncryptionKey"); encrypts {
		f.warn("%s: a text that an app saves over HTTP comes back with its JSON quotes, which Dapr drops in an encrypted store; "+
			"texts that Dapr has saved stay bare, so let readers accept both", subject)
	}
	if _, hasOutbox := setting(c, "outboxPublishTopic"); hasOutbox {
		f.warn("%s: events that are in Dapr's outbox when an app's last old sidecar ends are not published; avoid transactions on this store while its apps restart", subject)
	}
}

func checkConfiguration(subject string, c *resource.Configuration, f *Findings) {
	selects := func(h resource.Handler) bool { return len(h.Selector.Fields) > 0 }
	if slices.ContainsFunc(slices.Concat(c.Spec.HTTPPipeline.Handlers, c.Spec.AppHTTPPipeline.Handlers), selects) {
		f.problem("%s: the selector of a handler has no effect here, so its middleware would get all requests; remove it", subject)
	}
	if len(c.Spec.MTLS.TokenValidators) > 0 {
		f.problem("%s: spec.mtls.tokenValidators has no effect here, so only pods of this cluster would get certificates", subject)
	}
	resolver := c.Spec.NameResolution
	if known := valuecheck.ResolverNames(); resolver.Component != "" && !slices.Contains(known, strings.ToLower(resolver.Component)) {
		f.problem("%s: there is no name resolution %q; use one of %s", subject, resolver.Component, strings.Join(known, ", "))
	}
	settings, _ := resolver.Configuration.(map[string]any)
	template, _ := settings["template"].(string)
	if _, ok := valuecheck.ResolverTemplate(template); !ok {
		f.problem("%s: the template of spec.nameResolution may use only {{.ID}}, {{.Namespace}} and {{.Port}}", subject)
	}
}
