package invoke

import (
	"context"
	"fmt"
	"reflect"

	"github.com/hyperdapr/dapr/pkg/blocks/nameresolution"
	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/security"
)

// resolverName is the name of the only resolver in Block.resolvers. The set replaces
// it without disturbing running calls.
const resolverName = "name resolution"

// Check returns an error if spec.accessControl of the Configuration is not valid.
func (b *Block) Check(s *resource.Settings) error {
	_, err := b.accessPolicy(s.Configuration)
	return err
}

// Apply replaces the access rules and, if it has changed, the name resolution. If
// the new name resolution does not open, the old one remains and Apply returns an
// error.
func (b *Block) Apply(ctx context.Context, s *resource.Settings) error {
	policy, err := b.accessPolicy(s.Configuration)
	if err != nil {
		return err
	}
	if control := s.Configuration.Spec.AccessControl; !reflect.DeepEqual(b.control, control) {
		b.control = control
		for _, w := range policy.Warnings() {
			b.o.Log.Warn("Configuration: " + w)
		}
	}
	b.access.Store(policy)
	b.applyMiddleware(s.Configuration)

	choice := s.Configuration.Spec.NameResolution
	if b.o.OpenResolver == nil || b.resolution != nil && reflect.DeepEqual(*b.resolution, choice) {
		return nil
	}
	err = b.resolvers.Put(ctx, resolverName, func(ctx context.Context) (nameresolution.Resolver, error) {
		return b.o.OpenResolver(ctx, choice)
	})
	switch {
	case err == nil:
		b.resolution = &choice
	case ctx.Err() != nil:
		return fmt.Errorf("the name resolution does not open in time; check spec.nameResolution of the Configuration, and the load of this host: %w", err)
	}
	return err
}

// applyMiddleware replaces the middleware for calls of the app. The swap is atomic, because the middleware
// may protect the app.
func (b *Block) applyMiddleware(c *resource.Configuration) {
	if b.o.Middleware == nil || b.o.App == nil && b.o.Sessions == nil {
		return
	}
	middleware := b.o.Middleware(c)
	switch {
	case middleware == nil:
		b.pipeline.Store(nil)
	case b.hasHTTPApp():
		b.pipeline.Store(&middleware)
	default:
		b.o.Log.Warn("Configuration: spec.appHttpPipeline has no effect, because the app speaks " + string(b.o.App.Protocol()))
	}
}

// accessPolicy returns the access rules of the Configuration.
func (b *Block) accessPolicy(c *resource.Configuration) (*security.Policy, error) {
	own := resource.AppAccessRules{HTTP: b.hasHTTPApp(), Namespace: b.o.Namespace, InProject: b.o.InProject, OwnCallersOnly: b.o.OwnCallersOnly}
	policy, err := resource.AccessPolicyOf(c.Spec.AccessControl, own)
	if err != nil {
		return nil, fmt.Errorf("Configuration %s: %w", c.Name(), err)
	}
	return policy, nil
}
