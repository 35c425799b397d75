// Package secrettext finds secrets in text and replaces them. It serves the sidecar's errors, logs and spans, the CLI's
// output, "dapr mcp" and the recordings of "dapr test". names.go judges the names beside the values.
//
// A secret is recognized by its form or by its value. How much may be replaced depends on who reads the result:
//
//	text                                     by form        by value
//	errors, logs and spans                   Mask           InSettings
//	the output of apps, shown to a model     MaskOutput     InAnyEncoding
//	a recording, which must stay replayable  ReplaceFields  NewReplacer
//
// The sidecar links this package, so it reads no files and compiles its patterns on first use.
package secrettext
