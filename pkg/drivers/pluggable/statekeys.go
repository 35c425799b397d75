package pluggable

import "github.com/hyperdapr/dapr/pkg/blocks/state/driver/keyrule"

// CheckKey implements keyrule.Checker. The protocol has keys as strings.
func (*stateStore) CheckKey(key string) error { return keyrule.Rule{UTF8: true}.CheckKey(key) }
