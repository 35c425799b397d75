package binding

import (
	"slices"
	"strings"
)

// JoinWarnings returns a sentence about the input bindings, if there are any, for a session of "dapr run --join".
// Drivers do not say whether they deliver their events one at a time.
func (b *Block) JoinWarnings() []string {
	inputs := slices.DeleteFunc(b.bindings.Names(), func(name string) bool {
		return !slices.Contains(b.bindings.Capabilities(name), "INPUT_BINDING")
	})
	if len(inputs) == 0 || b.o.App == nil {
		return nil
	}
	return []string{"Input bindings " + strings.Join(inputs, ", ") + ": a breakpoint also holds other people's events if the driver delivers one at a time"}
}
