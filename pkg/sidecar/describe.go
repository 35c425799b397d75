package sidecar

import (
	"slices"
	"strings"

	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"

	"github.com/hyperdapr/dapr/pkg/protocol/symptom"
	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/runtime/app"
	"github.com/hyperdapr/dapr/pkg/runtime/block"
)

// notReceiving lists the subscriptions and input bindings that cannot receive events.
func (s *Sidecar) notReceiving() (all []string) {
	if s.watchedApp().State() == app.Down {
		all = append(all, s.app.Describe(app.Down))
	}
	for _, e := range symptom.ReadNotReceiving(s.describe().GetExtendedMetadata()) {
		all = append(all, e.String())
	}
	return all
}

// describe returns the metadata of the sidecar and its blocks, without what callers have set.
func (s *Sidecar) describe() *runtimev1.GetMetadataResponse {
	o, set := s.o, s.settings.Load()
	res := &runtimev1.GetMetadataResponse{
		Id: o.AppID, EnabledFeatures: set.Configuration.EnabledFeatures(),
		AppConnectionProperties: &runtimev1.AppConnectionProperties{Protocol: o.AppProtocol, ChannelAddress: o.AppChannelAddress},
	}
	for _, c := range s.opener.Components() {
		res.RegisteredComponents = append(res.RegisteredComponents, &runtimev1.RegisteredComponents{
			Name: c.Spec.Name, Type: c.Spec.Type, Version: c.Spec.Version, Capabilities: c.Owner.Capabilities(c.Spec.Name),
		})
	}
	slices.SortFunc(res.RegisteredComponents, func(a, b *runtimev1.RegisteredComponents) int { return strings.Compare(a.Name, b.Name) })
	for _, e := range resource.Select[*resource.HTTPEndpoint](set.Resources) {
		res.HttpEndpoints = append(res.HttpEndpoints, &runtimev1.MetadataHTTPEndpoint{Name: e.Name()})
	}
	for _, r := range resource.Select[*resource.Resiliency](set.Resources) {
		res.Resiliencies = append(res.Resiliencies, &runtimev1.MetadataResiliency{Name: r.Name()})
	}
	if s.app != nil {
		res.AppConnectionProperties.Port, res.AppConnectionProperties.MaxConcurrency = int32(o.AppPort), int32(max(o.AppMaxConcurrency, 0))
	}
	if s.app != nil && o.AppHealthCheck {
		res.AppConnectionProperties.Health = &runtimev1.AppConnectionHealthProperties{
			HealthCheckPath: o.AppHealthPath, HealthProbeInterval: o.AppHealthInterval.String(),
			HealthProbeTimeout: o.AppHealthTimeout.String(), HealthThreshold: int32(o.AppHealthThreshold),
		}
	}
	each(s.blocks, func(b block.Describer) { b.Describe(res) })
	return res
}
