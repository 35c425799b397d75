package logs

import (
	"io"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestBareOutputsShowOnlyWholeLines(t *testing.T) {
	var screen, merged strings.Builder
	console := &Console{Color: true}
	output := func(prefix string, raw bool) *Output {
		return &Output{Console: console, Prefix: prefix, Style: "94", Screen: &screen, Log: io.Discard, Merged: &merged, Bare: true, Raw: raw}
	}
	app, sidecar := output("APP ", true), output("DAPR ", false)
	_, _ = io.WriteString(app, `{"a":`)
	_, _ = io.WriteString(sidecar, "{}\n")
	_, _ = io.WriteString(app, "1}\r\nrest")
	CloseOutputs([]*Output{app, sidecar})
	require.Equal(t, "{}\n{\"a\":1}\r\nrest", screen.String())
	require.Equal(t, "DAPR {}\nAPP {\"a\":1}\nAPP rest\n", merged.String())
}
