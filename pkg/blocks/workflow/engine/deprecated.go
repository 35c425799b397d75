package engine

// Reconcile starts a scan for the instances of this sidecar that are stuck, as after a restore. It does not block.
//
// Deprecated: Use Recovery().Scan.
func (e *Engine) Reconcile() { e.recovery.Scan() }
