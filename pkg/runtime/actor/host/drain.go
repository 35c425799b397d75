package host

// DeactivateAll deactivates each active actor after its running turns, and returns their number. It does not wait.
func (h *Host) DeactivateAll() (active int) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, t := range h.types {
		for _, m := range t.mailboxes {
			if m.active {
				active++
				h.end(m, Requested)
			}
		}
	}
	return active
}
