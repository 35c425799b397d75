package instances

import "cmp"

// SetActorStore sets Instance.ActorStore.
func (r *Registration) SetActorStore(id string) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.inst.ActorStore = id
	return r.write()
}

// SplitsActorsWith reports whether placement takes two sidecars for replicas of one app, although they keep their
// actors in different stores.
func (i Instance) SplitsActorsWith(other Instance) bool {
	return i.AppID == other.AppID && cmp.Or(i.Namespace, "default") == cmp.Or(other.Namespace, "default") &&
		i.ActorStore != "" && other.ActorStore != "" && i.ActorStore != other.ActorStore
}
