package actor

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/hyperdapr/dapr/pkg/schedule"
)

// maxTypes is how many actor types one app may host.
const maxTypes = 1000

// Dapr's defaults for the settings of an actor type.
const (
	defaultIdle  = time.Hour
	defaultDrain = 2 * time.Second
	defaultDepth = 32
)

// errNoConfig means that a response to GET /dapr/config is not about actors, such as a web page.
var errNoConfig = errors.New("the response is not a JSON object")

// settings are those of one actor type.
type settings struct {
	idle time.Duration
	// drain is 0 if running calls are cancelled at once when their actor moves.
	drain time.Duration
	// depth is 0 without reentrancy.
	depth int
}

// config is what an app says about its actors. The stream's form of it is converted to this one.
type config struct {
	entityConfig
	DrainRebalancedActors *bool          `json:"drainRebalancedActors"`
	EntitiesConfig        []entityConfig `json:"entitiesConfig"`
}

type entityConfig struct {
	Entities                []string `json:"entities"`
	ActorIdleTimeout        string   `json:"actorIdleTimeout"`
	DrainOngoingCallTimeout string   `json:"drainOngoingCallTimeout"`
	Reentrancy              struct {
		Enabled       bool `json:"enabled"`
		MaxStackDepth int  `json:"maxStackDepth"`
	} `json:"reentrancy"`
}

// parseConfig reads the response to GET /dapr/config.
func parseConfig(body []byte) (config, error) {
	var c config
	var mismatch *json.UnmarshalTypeError
	switch err := json.Unmarshal(body, &c); {
	case err == nil:
		return c, nil
	case errors.As(err, &mismatch) && mismatch.Field != "":
		return c, fmt.Errorf(`a value at byte %d is a JSON %s, which its field cannot be: write it like {"entities":["Counter"],"actorIdleTimeout":"1h","reentrancy":{"enabled":true}}`,
			mismatch.Offset, mismatch.Value)
	}
	return c, errNoConfig
}

// streamConfig converts the first message of a stream.
func streamConfig(in *runtimev1.SubscribeActorEventsRequestInitialAlpha1) config {
	c := config{entityConfig: streamEntity(in), DrainRebalancedActors: in.DrainRebalancedActors}
	for _, e := range in.GetEntitiesConfig() {
		c.EntitiesConfig = append(c.EntitiesConfig, streamEntity(e))
	}
	return c
}

func streamEntity(in interface {
	GetEntities() []string
	GetActorIdleTimeout() *durationpb.Duration
	GetDrainOngoingCallTimeout() *durationpb.Duration
	GetReentrancy() *runtimev1.ActorReentrancyConfig
},
) entityConfig {
	text := func(d *durationpb.Duration) string {
		if d == nil {
			return ""
		}
		return d.AsDuration().String()
	}
	e := entityConfig{Entities: in.GetEntities(), ActorIdleTimeout: text(in.GetActorIdleTimeout()), DrainOngoingCallTimeout: text(in.GetDrainOngoingCallTimeout())}
	e.Reentrancy.Enabled, e.Reentrancy.MaxStackDepth = in.GetReentrancy().GetEnabled(), int(in.GetReentrancy().GetMaxStackDepth())
	return e
}

// resolve returns the settings by type. round is the timeout of a round of placement. An error means
// that no type is hosted. An invalid value only causes a warning, as in Dapr.
func (c config) resolve(round time.Duration) (types map[string]settings, warnings []string, err error) {
	if len(c.Entities) > maxTypes {
		return nil, nil, fmt.Errorf("entities has %d actor types: host at most %d in one app", len(c.Entities), maxTypes)
	}
	if len(c.Entities) == 0 {
		return nil, nil, nil
	}
	r := resolver{round: round}
	top := r.settings(c.entityConfig, "", defaultDrain)
	types = make(map[string]settings, len(c.Entities))
	for _, name := range c.Entities {
		if err := checkType(name); err != nil {
			return nil, nil, fmt.Errorf("entities: %w", err)
		}
		types[name] = top
	}
	for i, e := range c.EntitiesConfig {
		where := fmt.Sprintf("entitiesConfig[%d].", i)
		own := r.settings(e, where, top.drain)
		for _, name := range e.Entities {
			if slices.Contains(c.Entities, name) {
				types[name] = own
			} else {
				r.warn("%sentities has %.100q, which is not hosted: add it to entities", where, name)
			}
		}
	}
	if c.DrainRebalancedActors != nil && !*c.DrainRebalancedActors {
		for name, s := range types {
			s.drain = 0
			types[name] = s
		}
	}
	return types, r.warnings, nil
}

// resolver collects the warnings about a config.
type resolver struct {
	round    time.Duration
	warnings []string
}

func (r *resolver) warn(format string, args ...any) {
	const most = 20
	if len(r.warnings) < most {
		r.warnings = append(r.warnings, fmt.Sprintf(format, args...))
	}
}

func (r *resolver) settings(e entityConfig, where string, drain time.Duration) settings {
	s := settings{
		idle:  cmp.Or(r.duration(where+"actorIdleTimeout", e.ActorIdleTimeout, defaultIdle), defaultIdle),
		drain: r.duration(where+"drainOngoingCallTimeout", e.DrainOngoingCallTimeout, drain),
	}
	if s.drain >= r.round {
		shorter := r.round * 8 / 10
		r.warn("%sdrainOngoingCallTimeout (%s) meets or exceeds the dissemination timeout (%s), so %s is used: shorten it, or raise --actors-disseminate-timeout",
			where, s.drain, r.round, shorter)
		s.drain = shorter
	}
	if e.Reentrancy.Enabled {
		s.depth = cmp.Or(max(e.Reentrancy.MaxStackDepth, 0), defaultDepth)
	}
	return s
}

func (r *resolver) duration(field, text string, fallback time.Duration) time.Duration {
	if text == "" {
		return fallback
	}
	d, err := schedule.ParseDuration(text)
	if err != nil || d < 0 {
		r.warn("%s is %.100q, so %s is used: write a duration such as 30s or 1h", field, text, fallback)
		return fallback
	}
	return d
}
