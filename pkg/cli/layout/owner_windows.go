package layout

// CheckOwner does nothing: on Windows, the home directory protects the runtime directory.
func (l Layout) CheckOwner() error { return nil }

// AdviseOwner returns "": on Windows, access lists decide who may write, and not the owner.
func (l Layout) AdviseOwner() string { return "" }
