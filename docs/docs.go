// Package docs has the pages of the manual, which "dapr mcp" searches.
package docs

import "embed"

// Pages has the guide, the reference, and the pages at the top level, which forward the former addresses of
// sections. Of the contributors' pages it has only the storage formats, to which the other pages link.
//
//go:embed *.md guide/*.md reference/*.md contributing/storage-formats.md
var Pages embed.FS
