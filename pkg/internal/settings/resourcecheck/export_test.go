package resourcecheck

// InSidecar returns the names of all checks, and whether a sidecar reports each.
func InSidecar() map[string]bool {
	all := make(map[string]bool)
	for _, entry := range checks {
		all[entry.name] = entry.inSidecar != never
	}
	return all
}
