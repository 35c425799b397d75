// Package filepages exists so that programs which import it compile.
//
// Deprecated: Remove the calls. To unmap the program's file frees no memory: the kernel drops these pages when it needs them.
package filepages

import (
	"context"
	"log/slog"
	"time"
)

// Release does nothing, and returns nil.
//
// Deprecated: Remove the call.
func Release() error { return nil }

// ReleaseAfter does nothing, and returns at once.
//
// Deprecated: Remove the call.
func ReleaseAfter(context.Context, time.Duration, *slog.Logger) {}
