package resource

import (
	"slices"
	"strings"

	"github.com/hyperdapr/dapr/pkg/protocol/localbroker"
)

// expandLocalBroker replaces the short form of the local broker with the settings that it stands for. The file that
// "dapr init" writes cannot have these itself: .NET Aspire reads it, and refuses envRef and ignoreErrors.
func (s *ComponentSpec) expandLocalBroker() {
	index := func(name string) int {
		return slices.IndexFunc(s.Metadata, func(p NameValuePair) bool { return strings.EqualFold(p.Name, name) })
	}
	i := index("natsURL")
	if !strings.EqualFold(s.Type, "pubsub.jetstream") || i < 0 {
		return
	}
	if url := s.Metadata[i]; url.Value == nil || *url.Value != localbroker.URL {
		return
	}
	s.Metadata[i] = NameValuePair{Name: "natsURL", EnvRef: localbroker.URLVariable}
	for _, p := range []NameValuePair{
		{Name: "seedKey", EnvRef: localbroker.KeyVariable},
		{Name: "jwt", Value: new(Value("none"))}, // the broker checks only the key, but seedKey needs a jwt
	} {
		if index(p.Name) < 0 {
			s.Metadata = append(s.Metadata, p)
		}
	}
	s.IgnoreErrors = true // a sidecar that "dapr run" did not start works without the broker
}
