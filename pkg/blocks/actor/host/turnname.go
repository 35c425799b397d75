package host

import (
	"encoding/hex"
	"hash/fnv"
	"strconv"
	"strings"
)

// The name of a turn has three parts: a hash of its actor, the random prefix of its Host, and its number on that Host.
// So a name shows whose turn it was and whether later turns have begun, and the Host need not remember ended turns.

const (
	actorTagLength   = 8
	hostPrefixLength = 10
	// maxTurnName limits what is taken for the name of a turn, in bytes. Released sidecars ignore longer names.
	maxTurnName = 32
)

// appendActorTag appends the part with which the names of an actor's turns begin.
func appendActorTag(name []byte, a Actor) []byte {
	hash := fnv.New32a()
	_, _ = hash.Write([]byte(a.String())) // a hash never fails
	return hex.AppendEncode(name, hash.Sum(make([]byte, 0, actorTagLength/2)))
}

func (h *Host) turnName(a Actor, number uint64) string {
	name := appendActorTag(make([]byte, 0, maxTurnName), a)
	name = append(name, h.turnPrefix...)
	return string(strconv.AppendUint(name, number, 36))
}

// isTurnOf reports whether a name identifies a turn of the actor, on any sidecar.
func isTurnOf(a Actor, name string) bool {
	return strings.HasPrefix(name, string(appendActorTag(nil, a)))
}

// turnNumber returns the number in the name of a turn. isOwn is false if this Host has not begun the turn.
func (h *Host) turnNumber(name string) (number uint64, isOwn bool) {
	digits, isOwn := strings.CutPrefix(name[min(actorTagLength, len(name)):], h.turnPrefix)
	if !isOwn {
		return 0, false
	}
	number, err := strconv.ParseUint(digits, 36, 64)
	return number, err == nil
}
