package mapping

import (
	"slices"
	"strings"

	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/resource/catalog"
)

const orUseCluster = "leave that out, or deploy to a cluster"

// checkForCompose refuses a resource that needs a certificate authority or Kubernetes, of which a Compose project has neither.
func (r *resources) checkForCompose(one resource.Resource) {
	h := one.Head()
	if need := needsCertificates(one); need != "" {
		r.refuse("%s: the %s %s has %s, but sidecars under Compose get no certificates for mTLS: %s", h.Source, h.Kind, h.Name(), need, orUseCluster)
	}
	if need := needsKubernetes(one); need != "" {
		r.refuse("%s: the %s %s has %s, which needs Kubernetes: %s", h.Source, h.Kind, h.Name(), need, orUseCluster)
	}
	pairs, store := references(one)
	isBuiltIn := store == "" || store == kubernetesSecrets && r.find(resource.KindComponent, store) == nil
	if isBuiltIn && slices.ContainsFunc(pairs, isSecret) {
		r.refuse("%s: the %s %s refers to a Secret of Kubernetes, which Compose lacks: put the secret into a store of the type secretstores.local.file, and name that in auth.secretStore",
			h.Source, h.Kind, h.Name())
	}
}

// needsCertificates names the settings of a resource that rely on an app's identity, or returns "".
func needsCertificates(one resource.Resource) string {
	var needs []string
	add := func(isSet bool, name string) {
		if isSet {
			needs = append(needs, name)
		}
	}
	switch r := one.(type) {
	case *resource.Configuration:
		add(r.Spec.MTLS.Enabled && r.Has("spec.mtls.enabled"), "mtls.enabled")
		add(len(r.Spec.AccessControl.Policies) > 0, "accessControl.policies")
		add(r.FeatureEnabled("WorkflowHistorySigning"), "the feature WorkflowHistorySigning")
	case *resource.WorkflowAccessPolicy:
		add(true, "rules about its callers")
	case *resource.MCPServer:
		server := httpOf(r)
		add(server != nil && server.Auth.SPIFFE != nil, "auth.spiffe")
	}
	return strings.Join(needs, " and ")
}

// needsKubernetes names the setting of a resource that uses the cluster's API or its DNS, or returns "".
func needsKubernetes(one resource.Resource) string {
	switch r := one.(type) {
	case *resource.Configuration:
		if strings.EqualFold(r.Spec.NameResolution.Component, "kubernetes") {
			return "the name resolution kubernetes"
		}
	case *resource.Component:
		_, driver, _ := strings.Cut(catalog.Canonical(r.Spec.Type), ".")
		if strings.HasPrefix(driver, "kubernetes") {
			return "the type " + r.Spec.Type
		}
	}
	return ""
}
