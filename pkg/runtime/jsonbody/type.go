package jsonbody

import "strings"

// IsType reports whether a content type says that data is JSON, as application/json and application/ld+json do.
func IsType(contentType string) bool {
	mediaType, _, _ := strings.Cut(contentType, ";")
	mediaType = strings.ToLower(strings.TrimSpace(mediaType))
	return strings.HasSuffix(mediaType, "/json") || strings.HasSuffix(mediaType, "+json")
}
