// Package imagetag names the container image that belongs to this CLI. A release names it by its digest. Each build
// from source gets a tag of its own, such as edge-0123456789ab: all these builds have the version "edge", and
// Kubernetes neither replaces a pod nor pulls an image again while the tag stays the same.
package imagetag

import (
	"crypto/sha256"
	"fmt"
	"io/fs"
	"regexp"
	"strings"
)

const (
	edge = "edge"
	// manifest is embed.ManifestFile, which has the checksums of a payload's programs.
	manifest = "manifest.json"
)

var pattern = regexp.MustCompile(`^` + edge + `-[0-9a-f]{12}$`)

// Of returns the tag for a dapr that contains these payloads for Linux. Without any, the commit stands for its
// programs. The tag is the version if that is a release's, or if nothing tells the build from others.
func Of(version, commit string, payloads []fs.FS) string {
	var programs []byte
	for _, payload := range payloads {
		checksums, _ := fs.ReadFile(payload, manifest) // a payload without one has no programs
		programs = append(programs, checksums...)
	}
	if len(programs) == 0 && commit != "unknown" {
		programs = []byte(commit)
	}
	return OfContent(version, programs)
}

// OfContent is like Of, for any bytes that change with the programs.
func OfContent(version string, content []byte) string {
	if version != edge || len(content) == 0 {
		return version
	}
	sum := sha256.Sum256(content)
	return fmt.Sprintf("%s-%x", edge, sum[:6])
}

// InReference returns the tag of an image reference, or "" when it has none.
func InReference(image string) string {
	image, _, _ = strings.Cut(image, "@")
	name := image[strings.LastIndex(image, "/")+1:] // a registry's port has a colon too
	_, tag, _ := strings.Cut(name, ":")
	return tag
}

// Version returns the version of the programs in an image with this tag.
func Version(tag string) string {
	if pattern.MatchString(tag) {
		return edge
	}
	return tag
}
