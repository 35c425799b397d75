package secret

// Naming is implemented by the driver of a store that interprets names, such as a path or an ARN.
// The Block calls it for the requests of the app. Its methods must not block.
type Naming interface {
	// CheckName returns an error that states the rule if the store would take the name, or a version
	// in the metadata, for more than that.
	CheckName(name string, metadata map[string]string) error
	// IsAlias reports whether alias can be another name of the secret with the name. In case of
	// doubt it returns true, because it only decides what the app must not read.
	IsAlias(alias, name string) bool
}

// plainNames is the Naming of a store in which every secret has one name.
type plainNames struct{}

func (plainNames) CheckName(string, map[string]string) error { return nil }

func (plainNames) IsAlias(string, string) bool { return false }
