package cmdutil

import (
	"context"
	"fmt"
	"time"
)

// WarnOfExpiry prints a warning when the cluster's root certificate expires soon.
// Call it after the command's own output. output is the command's output format:
// with json and yaml the warning goes to the error stream.
func (f *Factory) WarnOfExpiry(ctx context.Context, output string, cluster interface {
	ExpiryWarning(ctx context.Context, now time.Time) string
},
) {
	text := cluster.ExpiryWarning(ctx, f.Now())
	if text == "" {
		return
	}
	w := f.IOStreams.Out
	if IsData(output) {
		w = f.IOStreams.ErrOut
	}
	if output == "json" && f.IOStreams.IsStderrTTY() {
		fmt.Fprintln(w) // ends the JSON's last line on a terminal
	}
	f.Status.Line(w, Warning, text)
}
