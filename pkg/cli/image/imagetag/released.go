package imagetag

import "strings"

// The image of a release is built first, and install/release.mk passes its digest to the linker.
var (
	image         = ""
	architectures = "" // with commas
)

// ReleasedImage returns the image as NAME:TAG@DIGEST, or "" in a build from source.
func ReleasedImage() string { return image }

// ReleasedArchitectures returns the processors that the image supports.
func ReleasedArchitectures() []string {
	return strings.FieldsFunc(architectures, func(r rune) bool { return r == ',' })
}
