package layout

// CheckOwner does nothing: on Windows, the home folder protects the runtime folder.
func (l Layout) CheckOwner() error { return nil }
