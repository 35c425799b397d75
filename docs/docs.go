// Package docs has the pages of the manual, which "dapr mcp" searches.
package docs

import "embed"

// Pages has the guide and the reference. Of the contributors' pages it has only the storage formats, to which the
// other pages link.
//
//go:embed guide/*.md reference/*.md contributing/storage-formats.md
var Pages embed.FS
