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

// actorTag returns the part with which the names of an actor's turns begin.
func actorTag(a Actor) string {
	hash := fnv.New32a()
	_, _ = hash.Write([]byte(a.String())) // a hash never fails
	return hex.EncodeToString(hash.Sum(nil))
}

func (h *Host) turnName(a Actor, number uint64) string {
	return actorTag(a) + h.turnPrefix + strconv.FormatUint(number, 36)
}

// isTurnOf reports whether a name is that of a turn of the actor, on any sidecar.
func isTurnOf(a Actor, name string) bool { return strings.HasPrefix(name, actorTag(a)) }

// turnNumber returns the number in the name of a turn. isOwn is false if this Host has not begun the turn.
func (h *Host) turnNumber(name string) (number uint64, isOwn bool) {
	digits, isOwn := strings.CutPrefix(name[min(actorTagLength, len(name)):], h.turnPrefix)
	if !isOwn {
		return 0, false
	}
	number, err := strconv.ParseUint(digits, 36, 64)
	return number, err == nil
}
