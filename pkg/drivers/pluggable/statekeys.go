package pluggable

import "github.com/hyperdapr/dapr/pkg/blocks/state/driver"

// CheckKey implements driver.KeyChecker. The protocol has keys as strings.
func (*stateStore) CheckKey(key string) error { return driver.KeyRule{UTF8: true}.CheckKey(key) }
