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

	"github.com/hyperdapr/dapr/pkg/blocks/actor/host"
	"github.com/hyperdapr/dapr/pkg/text/schedule"
)

// maxTypes is how many actor types one app may host.
const maxTypes = 1000

// defaultDrain is Dapr's default for drainOngoingCallTimeout.
const defaultDrain = time.Minute

// defaultStopDrain replaces defaultDrain on a replica that is being stopped, whose grace period is the real limit.
const defaultStopDrain = time.Hour

// These replace defaultDrain where other actors wait for the turn too.
const (
	// defaultRoundDrain applies in a round of placement, which drops a host after 8 seconds.
	defaultRoundDrain = 6 * time.Second
	// defaultFailureDrain applies when the app is unhealthy, or has replaced its declaration of the type.
	defaultFailureDrain = 2 * time.Second
)

// errNoConfig means that a response to GET /dapr/config is not about actors, such as a web page.
var errNoConfig = errors.New("the response is not a JSON object")

// settings holds an actor type's idle timeout, drain timeout and reentrancy depth.
type settings struct {
	idle time.Duration
	// drain is 0 if running calls are cancelled at once when their actor moves.
	drain time.Duration
	// drainIsDefault says that the app has not chosen drain.
	drainIsDefault bool
	// depth is 0 without reentrancy.
	depth int
}

// forHost converts the settings. round is the timeout of a round of placement.
func (s settings) forHost(round time.Duration) host.Settings {
	limit := round * 8 / 10 // the sidecar must not give up the round itself
	if s.drainIsDefault {
		limit = min(limit, defaultRoundDrain)
	}
	return host.Settings{IdleTimeout: s.idle, DrainTimeout: s.drain, RoundTimeout: limit, Reentrant: s.depth > 0, MaxDepth: s.depth}
}

// draining applies drainRebalancedActors.
func (s settings) draining(enabled bool) settings {
	if !enabled {
		s.drain, s.drainIsDefault = 0, false
	}
	return s
}

// forUnregistering returns the settings for the drain of all actors of a type. planned says that the app is being stopped.
func (s settings) forUnregistering(planned bool) settings {
	switch {
	case !s.drainIsDefault:
	case planned:
		s.drain = defaultStopDrain
	default:
		s.drain = defaultFailureDrain
	}
	return s
}

// config is what an app says about its actors. The stream's form of it is converted to this one.
type config struct {
	entityConfig
	EntitiesConfig []entityConfig `json:"entitiesConfig"`
}

type entityConfig struct {
	Entities                []string `json:"entities"`
	ActorIdleTimeout        string   `json:"actorIdleTimeout"`
	DrainOngoingCallTimeout *string  `json:"drainOngoingCallTimeout"`
	DrainRebalancedActors   *bool    `json:"drainRebalancedActors"`
	Reentrancy              struct {
		Enabled       bool `json:"enabled"`
		MaxStackDepth int  `json:"maxStackDepth"`
	} `json:"reentrancy"`
}

// drains returns drainRebalancedActors, or inherited if the app has not set it. The Go SDK sends false with an empty
// timeout, although its user has chosen nothing.
func (e entityConfig) drains(inherited bool) bool {
	hasZeroTimeout := e.DrainOngoingCallTimeout != nil && *e.DrainOngoingCallTimeout == ""
	if e.DrainRebalancedActors == nil || !*e.DrainRebalancedActors && hasZeroTimeout {
		return inherited
	}
	return *e.DrainRebalancedActors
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
	c := config{entityConfig: streamEntity(in, in.DrainRebalancedActors)}
	for _, e := range in.GetEntitiesConfig() {
		c.EntitiesConfig = append(c.EntitiesConfig, streamEntity(e, e.DrainRebalancedActors))
	}
	return c
}

func streamEntity(in interface {
	GetEntities() []string
	GetActorIdleTimeout() *durationpb.Duration
	GetDrainOngoingCallTimeout() *durationpb.Duration
	GetReentrancy() *runtimev1.ActorReentrancyConfig
}, drains *bool,
) entityConfig {
	text := func(d *durationpb.Duration) string {
		if d == nil {
			return ""
		}
		return d.AsDuration().String()
	}
	e := entityConfig{Entities: in.GetEntities(), ActorIdleTimeout: text(in.GetActorIdleTimeout()), DrainRebalancedActors: drains}
	if timeout := in.GetDrainOngoingCallTimeout(); timeout != nil {
		e.DrainOngoingCallTimeout = new(text(timeout))
	}
	e.Reentrancy.Enabled, e.Reentrancy.MaxStackDepth = in.GetReentrancy().GetEnabled(), int(in.GetReentrancy().GetMaxStackDepth())
	return e
}

// resolve returns the settings by type. An error means that no type is hosted. An invalid value only causes a warning,
// as in Dapr.
func (c config) resolve() (types map[string]settings, warnings []string, err error) {
	if len(c.Entities) > maxTypes {
		return nil, nil, fmt.Errorf("entities has %d actor types: host at most %d in one app", len(c.Entities), maxTypes)
	}
	if len(c.Entities) == 0 {
		return nil, nil, nil
	}
	var r resolver
	top, drains := r.settings(c.entityConfig, "", settings{drain: defaultDrain, drainIsDefault: true}), c.drains(true)
	types = make(map[string]settings, len(c.Entities))
	for _, name := range c.Entities {
		if err := checkType(name); err != nil {
			return nil, nil, fmt.Errorf("entities: %w", err)
		}
		types[name] = top.draining(drains)
	}
	for i, e := range c.EntitiesConfig {
		where := fmt.Sprintf("entitiesConfig[%d].", i)
		own := r.settings(e, where, top).draining(e.drains(drains))
		for _, name := range e.Entities {
			if slices.Contains(c.Entities, name) {
				types[name] = own
			} else {
				r.warn("%sentities has %.100q, which is not hosted: add it to entities", where, name)
			}
		}
	}
	return types, r.warnings, nil
}

// resolver collects the warnings about a config.
type resolver struct {
	warnings []string
}

func (r *resolver) warn(format string, args ...any) {
	const most = 20
	if len(r.warnings) < most {
		r.warnings = append(r.warnings, fmt.Sprintf(format, args...))
	}
}

// settings returns those of an item, which inherits only the drain.
func (r *resolver) settings(e entityConfig, where string, parent settings) settings {
	s := settings{
		idle:  cmp.Or(r.duration(where+"actorIdleTimeout", e.ActorIdleTimeout, host.DefaultIdleTimeout), host.DefaultIdleTimeout),
		drain: parent.drain, drainIsDefault: parent.drainIsDefault,
	}
	if text := e.DrainOngoingCallTimeout; text != nil && *text != "" {
		s.drain, s.drainIsDefault = r.duration(where+"drainOngoingCallTimeout", *text, parent.drain), false
	}
	if e.Reentrancy.Enabled {
		s.depth = cmp.Or(max(e.Reentrancy.MaxStackDepth, 0), host.DefaultMaxDepth)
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
