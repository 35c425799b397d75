package stateapi

import "time"

// This file lets a read of state ask when the value expires. Most stores always say that. Those that need a
// second request for it do so only when they are asked.

// AskExpiryKey is the metadata of a read that asks. Any value but "" does.
const AskExpiryKey = "daprExpiry"

// ExpiryIn returns the metadata of a value that expires after this time.
func ExpiryIn(left time.Duration) map[string]string {
	return map[string]string{"ttlExpireTime": time.Now().Add(left).UTC().Format(time.RFC3339)}
}
