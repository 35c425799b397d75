package invoke

import (
	"fmt"
	"slices"
	"strings"
)

// refuseIfMisdirected returns an error if a call names only other apps. Without mTLS, nothing else notices that this
// sidecar has taken over the address of another one. Callers of all versions then resolve the name again.
func (b *Block) refuseIfMisdirected(targets []string) error {
	isOwn := func(target string) bool {
		appID, _, _ := strings.Cut(target, ".")
		return strings.EqualFold(appID, b.o.AppID) // DNS ignores the case too
	}
	if len(targets) == 0 || slices.ContainsFunc(targets, isOwn) {
		return nil
	}
	return errNotListening(fmt.Errorf("the name resolution has found the sidecar of %s, not of %.200q", b.o.AppID, targets[0]))
}
