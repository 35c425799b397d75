package actor

import (
	"strings"
	"testing"
	"time"

	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/hyperdapr/dapr/pkg/blocks/actor/host"
)

func TestConfig(t *testing.T) {
	usual := settings{idle: time.Hour, drain: time.Minute, drainIsDefault: true}
	for name, tt := range map[string]struct {
		body, warning, err string
		want               map[string]settings
	}{
		"no actors": {body: `{"entities":[],"actorIdleTimeout":"soon"}`},
		"null":      {body: `null`},
		"defaults":  {body: `{"entities":["A"],"actorIdleTimeout":"","reentrancy":null}`, want: map[string]settings{"A": usual}},
		"durations of .NET": {
			body: `{"entities":["A"],"actorIdleTimeout":"0h0m5s0ms","reentrancy":{"enabled":true}}`,
			want: map[string]settings{"A": {idle: 5 * time.Second, drain: time.Minute, drainIsDefault: true, depth: 32}},
		},
		"ISO 8601": {
			body: `{"entities":["A"],"actorIdleTimeout":"P1D","drainOngoingCallTimeout":"PT0.5S"}`,
			want: map[string]settings{"A": {idle: 24 * time.Hour, drain: time.Second / 2}},
		},
		"an item inherits only the drain": {
			body: `{"entities":["A","B"],"actorIdleTimeout":"1s","drainOngoingCallTimeout":"5s","reentrancy":{"enabled":true,"maxStackDepth":3},
				"entitiesConfig":[{"entities":["B"]}]}`,
			want: map[string]settings{"A": {idle: time.Second, drain: 5 * time.Second, depth: 3}, "B": {idle: time.Hour, drain: 5 * time.Second}},
		},
		"no drain": {body: `{"entities":["A"],"drainRebalancedActors":false}`, want: map[string]settings{"A": {idle: time.Hour}}},
		"one type without a drain": {
			body: `{"entities":["A","B"],"entitiesConfig":[{"entities":["B"],"drainRebalancedActors":false}]}`,
			want: map[string]settings{"A": usual, "B": {idle: time.Hour}},
		},
		"one type with a drain": {
			body: `{"entities":["A","B","C"],"drainRebalancedActors":false,"drainOngoingCallTimeout":"5s",
				"entitiesConfig":[{"entities":["B"],"drainRebalancedActors":true},{"entities":["C"],"drainOngoingCallTimeout":"9s"}]}`,
			want: map[string]settings{"A": {idle: time.Hour}, "B": {idle: time.Hour, drain: 5 * time.Second}, "C": {idle: time.Hour}},
		},
		"the zero values of the Go SDK": {
			body: `{"entities":["A"],"actorIdleTimeout":"","actorScanInterval":"","drainOngoingCallTimeout":"","drainRebalancedActors":false}`,
			want: map[string]settings{"A": usual},
		},
		"long drain": {
			body: `{"entities":["A"],"drainOngoingCallTimeout":"10m"}`,
			want: map[string]settings{"A": {idle: time.Hour, drain: 10 * time.Minute}},
		},
		"bad duration":  {body: `{"entities":["A"],"actorIdleTimeout":"1 hour"}`, warning: `actorIdleTimeout is "1 hour"`, want: map[string]settings{"A": usual}},
		"stray item":    {body: `{"entities":["A"],"entitiesConfig":[{"entities":["B"]}]}`, warning: "add it to entities", want: map[string]settings{"A": usual}},
		"web page":      {body: `<!doctype html>`, err: errNoConfig.Error()},
		"list":          {body: `[]`, err: errNoConfig.Error()},
		"wrong field":   {body: `{"entities":"A"}`, err: "is a JSON string"},
		"bad type":      {body: `{"entities":["a||b"]}`, err: `contains "||"`},
		"reserved type": {body: `{"entities":["dapr.internal.x"]}`, err: "reserved"},
		"many types":    {body: `{"entities":[` + strings.Repeat(`"A",`, maxTypes) + `"A"]}`, err: "at most 1000"},
	} {
		t.Run(name, func(t *testing.T) {
			var got map[string]settings
			var warnings []string
			c, err := parseConfig([]byte(tt.body))
			if err == nil {
				got, warnings, err = c.resolve()
			}
			if tt.err != "" {
				require.ErrorContains(t, err, tt.err)
				return
			}
			require.NoError(t, err)
			require.Equal(t, tt.want, got)
			require.Equal(t, tt.warning == "", len(warnings) == 0, "%q", warnings)
			require.Contains(t, strings.Join(warnings, "\n"), tt.warning)
		})
	}
}

func TestAStreamSetsTheDrainOfEachType(t *testing.T) {
	got, _, err := streamConfig(&runtimev1.SubscribeActorEventsRequestInitialAlpha1{
		Entities: []string{"A", "B"}, DrainRebalancedActors: new(false),
		EntitiesConfig: []*runtimev1.ActorEntityConfig{
			{Entities: []string{"B"}, DrainRebalancedActors: new(true), DrainOngoingCallTimeout: durationpb.New(2 * time.Minute)},
		},
	}).resolve()
	require.NoError(t, err)
	require.Equal(t, map[string]settings{"A": {idle: time.Hour}, "B": {idle: time.Hour, drain: 2 * time.Minute}}, got)
}

func TestOnlyTheDefaultDrainDependsOnTheSituation(t *testing.T) {
	const round = 30 * time.Second
	usual, chosen := settings{drain: time.Minute, drainIsDefault: true}, settings{drain: time.Minute}
	require.Equal(t, host.Settings{DrainTimeout: time.Minute, RoundTimeout: 6 * time.Second}, usual.forHost(round))
	require.Equal(t, host.Settings{DrainTimeout: time.Minute, RoundTimeout: 24 * time.Second}, chosen.forHost(round))
	require.Equal(t, 2*time.Second, usual.forUnregistering(false).drain)
	require.Equal(t, time.Hour, usual.forUnregistering(true).drain, "the grace period of a stop is the limit")
	require.Equal(t, time.Minute, chosen.forUnregistering(false).drain)
	require.Equal(t, time.Minute, chosen.forUnregistering(true).drain)
}

func FuzzConfig(f *testing.F) {
	f.Add(`{"entities":["A"],"actorIdleTimeout":"-1s","entitiesConfig":[{"entities":["A"],"reentrancy":{"enabled":true,"maxStackDepth":-1}}]}`)
	f.Fuzz(func(t *testing.T, body string) {
		c, _ := parseConfig([]byte(body))
		types, _, _ := c.resolve()
		for name, s := range types {
			require.NoError(t, checkType(name))
			require.True(t, s.idle > 0 && s.drain >= 0 && s.depth >= 0, "%+v", s)
		}
	})
}
