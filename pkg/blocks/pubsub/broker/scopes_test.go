package broker

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/runtime/component"
)

func TestScopes(t *testing.T) {
	const app, other = "app1=a, b ;app2=c", "app2=c"
	for _, tt := range []struct {
		metadata map[string]string
		allowed  string // of the topics a, b and c
	}{
		{nil, "abc"},
		{map[string]string{"publishingScopes": app}, "ab"},
		{map[string]string{"publishingScopes": other}, "abc"},
		{map[string]string{"publishingScopes": "app1=;app2=c"}, ""},
		{map[string]string{"allowedTopics": "a,c"}, "ac"},
		{map[string]string{"allowedTopics": "c", "publishingScopes": app}, ""},
		{map[string]string{"protectedTopics": "a,c"}, "b"},
		{map[string]string{"protectedTopics": "a,c", "publishingScopes": app}, "ab"},
		{map[string]string{"protectedTopics": "a,c", "publishingScopes": other}, "b"},
	} {
		s := newScopes(component.Spec{Metadata: tt.metadata}, "app1")
		got := ""
		for _, topic := range []string{"a", "b", "c"} {
			if s.MayPublish(topic) {
				got += topic
			}
		}
		require.Equal(t, tt.allowed, got, tt.metadata)
	}
}

func TestProtectedTopicsBehindWildcards(t *testing.T) {
	prefix := func(pattern, topic string) bool {
		start, wildcard := strings.CutSuffix(pattern, "*")
		return wildcard && strings.HasPrefix(topic, start)
	}
	for _, tt := range []struct {
		protected, scopes string
		want              bool
	}{
		{"", "", true}, {"pay.card", "", false}, {"pay.*", "", false}, {"other.*", "", true},
		{"pay.card", "app1=*", false}, {"pay.card", "app1=*,pay.card", true}, {"pay.*", "app1=pay.*", true}, {"pay.*,pay.card", "app1=pay.*", false},
		{"pay.card", "app2=pay.card", false},
	} {
		s := newScopes(component.Spec{Metadata: map[string]string{"protectedTopics": tt.protected, "subscriptionScopes": tt.scopes}}, "app1")
		require.Equal(t, tt.want, s.MayReceive("pay.card", prefix), tt)
	}
}
