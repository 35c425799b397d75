package secret

import "time"

// defaultRefresh is the interval for a store whose driver names none.
const defaultRefresh = time.Minute

// paced is implemented by the driver of a store whose reads are free, or cost money. Its method must not
// block. A result of 0 means defaultRefresh.
type paced interface {
	RefreshInterval() time.Duration
}

// RefreshInterval returns how often the secrets that components have from a store should be read again.
// It is more than 0.
func (b *Block) RefreshInterval(storeName string) time.Duration {
	open, err := b.stores.Get(storeName)
	if err != nil {
		return defaultRefresh
	}
	defer open.Release()
	if driver, ok := open.Component.SecretStore.(paced); ok && driver.RefreshInterval() > 0 {
		return driver.RefreshInterval()
	}
	return defaultRefresh
}
