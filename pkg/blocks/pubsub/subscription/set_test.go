package subscription

import (
	"testing"

	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/resource"
)

func TestSubscriptionsForTheSameTopic(t *testing.T) {
	to := func(path string, typ runtimev1.PubsubSubscriptionType) *Subscription {
		s, err := New(resource.SubscriptionSpec{PubsubName: "p", Topic: "t", Routes: resource.Routes{Default: path}}, typ)
		require.NoError(t, err)
		return s
	}
	l := &Set{changed: make(chan struct{})}
	route := func() string {
		byTopic, _ := l.Of("p")
		return byTopic["t"].Routes.Default
	}
	l.SetDeclared([]*Subscription{to("/first", Declared), to("/second", Declared)})
	require.Equal(t, "/first", route())
	l.SetProgrammatic([]*Subscription{to("/listed", Programmatic), to("/last", Programmatic)})
	require.Equal(t, "/last", route())
}
