// Package released describes the container image of the release that this CLI belongs to.
// The image is built first, and install/release.mk passes its digest to the linker.
package released

import "strings"

// Set by the linker.
var (
	image         = ""
	architectures = "" // with commas
)

// Image returns the image as NAME:TAG@DIGEST, or "" in a build from source.
func Image() string { return image }

// Architectures returns the processors that the image supports.
func Architectures() []string {
	return strings.FieldsFunc(architectures, func(r rune) bool { return r == ',' })
}
