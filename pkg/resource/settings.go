package resource

// Settings are what a sidecar's files or the operator say. They never change:
// another reading makes new Settings.
type Settings struct {
	Configuration *Configuration
	// Resources are the others, of every kind. Select picks those of one kind.
	Resources []Resource
	// Mistakes are the reasons why documents are not among the Resources, or only in an older version.
	Mistakes []*Error
}
