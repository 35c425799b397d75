package resiliency

const (
	actorKind = "Actor"
	// actorRetries is the name of the built-in policy for actors. A declared policy with this name replaces it.
	actorRetries = "DaprBuiltInActorRetries"
	// actorBreakers is how many actors of a type have their own circuit breaker, unless the target says otherwise.
	actorBreakers = 5000
)

// ForActor returns the policies for calls of an actor, or nil if there are none. They come from its type,
// but the circuit breaker may be the actor's own.
func (r *Rules) ForActor(actorType, id string) *Policies {
	p := r.For(ToActor(actorType))
	if p == nil || p.byActor == nil {
		return p
	}
	own := *p
	own.Breaker = p.byActor.of(id)
	return &own
}

// ToActor is the target for calls of the actors of a type.
func ToActor(actorType string) Target { return Target{kind: actorKind, name: actorType} }

// perActor returns nil if the actors of the type share one circuit breaker.
func (r *Rules) perActor(d *declared, key breakerKey) *breakerCache {
	target := d.actors[key.target.name]
	if key.target.kind != actorKind || target.CircuitBreakerScope != "id" && target.CircuitBreakerScope != "both" {
		return nil
	}
	size := target.CircuitBreakerCacheSize
	if size <= 0 {
		size = actorBreakers
	}
	trip, _ := newTrip(key.settings.trip) // CheckResource reports the error
	shared := newBreakerMetrics(r.metrics, key)
	return newBreakerCache(size, func(id string) *Breaker { return r.newBreaker(shared, key.target.name+"-"+id, trip) })
}
