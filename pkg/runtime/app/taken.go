package app

// TakenPortAdvice is the remedy while Channel.PortIsTaken holds.
const TakenPortAdvice = `if that program is the app, set DAPR_APP_PORT_CHECK=false for "dapr run"; otherwise stop it, or choose another --app-port`

// PortIsTaken returns the result of Options.PortIsTaken. It is false without that function, and for a nil channel.
func (c *Channel) PortIsTaken() bool {
	return c != nil && c.options.PortIsTaken != nil && c.options.PortIsTaken()
}

// takenPortError is handled like ErrNotListening, whose text would be wrong if the program on the port is the app.
type takenPortError struct{ address string }

func (e takenPortError) Error() string { return describeTakenPort(e.address) + ": " + TakenPortAdvice }
func (takenPortError) Unwrap() error   { return ErrNotListening }

func describeTakenPort(address string) string {
	return "the sidecar does not call " + address + `, where a program already listened before "dapr run" started the app`
}
