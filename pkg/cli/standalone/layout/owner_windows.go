package layout

// CheckOwner does nothing: on Windows, the home directory protects the runtime directory.
func (l Layout) CheckOwner() error { return nil }
