//go:build payload && !ownpayload

package embed

import "embed"

// On Linux, payload has the same files. The linker stores them once.
//
//go:embed payload/linux_*/*.zst payload/linux_*/manifest.json
var forImages embed.FS
