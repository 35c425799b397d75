package schedulerapi

import (
	"regexp"
	"strings"

	"github.com/hyperdapr/dapr/pkg/protocol/reservedactor"
)

// StoreScope returns the scope for the reminders of the state store with an ID.
func StoreScope(storeID string) string { return ".store-" + storeID }

var endsWithScope = regexp.MustCompile(`\.store-([a-z2-7]{8}|memory)$`)

// AddScope returns an actor type as the scheduler has it in a scope.
func AddScope(actorType, scope string) string {
	if scope == "" {
		return actorType
	}
	end := scopeEnd(actorType)
	return actorType[:end] + scope + actorType[end:]
}

// CutScope is the reverse of AddScope for the results of StoreScope.
func CutScope(scoped string) (actorType, scope string) {
	end := scopeEnd(scoped)
	scope = endsWithScope.FindString(scoped[:end])
	return scoped[:end-len(scope)] + scoped[end:], scope
}

// scopeEnd keeps the last part of a reserved type behind the scope, because that part says what kind of actor it is.
func scopeEnd(actorType string) int {
	if reservedactor.Is(actorType) {
		return strings.LastIndex(actorType, ".")
	}
	return len(actorType)
}
