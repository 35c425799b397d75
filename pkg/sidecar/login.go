package sidecar

import (
	"context"
	"fmt"
	"strings"
	"sync"

	"github.com/dapr/components-contrib/common/authentication/azure"
	"github.com/dapr/components-contrib/metadata"

	"github.com/hyperdapr/dapr/pkg/resource/catalog"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
	"github.com/hyperdapr/dapr/pkg/runtime/svid"
)

// openAsApp opens a component, whose driver may log in to a cloud with the app's SPIFFE identity.
func (s *Sidecar) openAsApp(ctx context.Context, owner component.Owner, spec component.Spec) error {
	svids := s.identity.forDrivers()
	obstacle := loginObstacle(svids, spec)
	ctx = s.risks.Attach(ctx, spec.Name, s.log)
	err := owner.Open(s.lostFiles.Attach(svids.Attach(ctx), spec.Name, s.log), spec)
	switch {
	case obstacle == "":
		return err
	case err != nil:
		return fmt.Errorf("%w; it cannot authenticate with the app's SPIFFE identity: %s", err, obstacle)
	}
	// The driver logs in at its first call, or has another way to do so.
	s.log.Warn(fmt.Sprintf("Component %s cannot authenticate with the app's SPIFFE identity: %s", spec.LogName(), obstacle))
	return nil
}

// loginObstacle returns why a component that asks for the app's SPIFFE identity cannot use it, or "". The errors of
// the drivers name neither the cause nor the fix.
func loginObstacle(svids *svid.Source, spec component.Spec) string {
	methods, _ := metadata.GetMetadataProperty(spec.Metadata, azure.MetadataKeys["AzureAuthMethods"]...)
	atAzure := strings.Contains(strings.ToLower(methods), "spiffe")
	typ := catalog.Canonical(spec.Type)
	switch {
	case !atAzure && !usesRolesAnywhere(spec):
		return ""
	case svids == nil:
		return "the sidecar has no certificate, so turn on mTLS"
	case !atAzure:
		return ""
	case strings.HasSuffix(typ, ".azure.eventhubs"), typ == "bindings.azure.cosmosdb":
		return "the driver does not support that, so use a workload identity or a managed identity"
	case !svids.HasAzureJWT():
		return "the sidecar has no JWT for Azure, so start sentry with --jwt-enabled, and add " + svid.AzureAudience +
			" to --sentry-request-jwt-audiences, or to the annotation dapr.io/sentry-request-jwt-audiences"
	}
	return ""
}

// usesRolesAnywhere reports whether the component logs in to AWS with the sidecar's certificate. The drivers read
// these names only in this spelling.
func usesRolesAnywhere(spec component.Spec) bool {
	return spec.Metadata["trustAnchorArn"] != "" && spec.Metadata["trustProfileArn"] != "" && spec.Metadata["assumeRoleArn"] != ""
}

// keepsCertificate reports whether the driver would go on using its first certificate after that has expired. AWS
// drivers take the next one from the context of a call, but these receive or connect with contexts of their own.
func keepsCertificate(spec component.Spec) bool {
	switch catalog.Canonical(spec.Type) {
	case "pubsub.aws.snssqs", "pubsub.kafka", "bindings.aws.kinesis", "bindings.aws.sqs", "bindings.kafka":
		return usesRolesAnywhere(spec)
	}
	return false
}

// waitForRenewal is a Resource.WaitStale that also ends when renewed is closed.
func (s *Sidecar) waitForRenewal(ctx context.Context, label string, renewed <-chan struct{}, waitStale func(context.Context) bool) bool {
	var group sync.WaitGroup
	defer group.Wait()
	waiting, stop := context.WithCancel(ctx)
	defer stop()
	group.Go(func() {
		if waitStale(waiting) {
			stop()
		}
	})
	select {
	case <-renewed:
		s.log.Info(fmt.Sprintf("Component %s opens again, because the certificate with which it authenticates was renewed", label))
	case <-waiting.Done():
	}
	return ctx.Err() == nil
}
