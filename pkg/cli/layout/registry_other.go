//go:build !linux

package layout

// FindRegistry returns the layout unchanged: only on Linux can the registry be outside the runtime directory.
func (l Layout) FindRegistry() Layout { return l }

// ProvideRegistry does nothing: only on Linux can the registry be outside the runtime directory.
func (l Layout) ProvideRegistry() error { return nil }
