package joinapi

// Carry returns the baggage of an event with the mark of the request that publishes it. An event can have baggage of
// its own, which otherwise replaces that of the request.
func Carry(request, event string) string {
	if name := Marked(request); name != "" && name != Marked(event) {
		return Mark(name, event)
	}
	return event
}
