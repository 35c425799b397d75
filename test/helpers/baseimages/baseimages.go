// Package baseimages makes stand-ins for public images from this machine's programs, because tests pull nothing.
//
// A build has no network either. So the stand-ins for the bases of "dapr new" have the packages of its projects in
// [Packages], and settings that make the package managers take them from there.
package baseimages

import (
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// These are the images that have a stand-in. Those of Python, Node and Go also have their names with "-alpine".
const (
	Python   = "python:3.15-slim"
	Node     = "node:26-slim"
	Go       = "golang:1.27"
	Maven    = "maven:3.10-eclipse-temurin-25"
	Dotnet   = "mcr.microsoft.com/dotnet/sdk:10.0" // without NuGet packages
	Postgres = "postgres:17-alpine"
	Redis    = "redis:7-alpine"
)

// Packages is the directory that replaces the package registry in an image. Hide it to show that an app needs none.
const Packages = "/packages"

// Archive returns the path of a file for "docker load" or "ctr images import", which has an image's stand-in under
// the public name. The root is the path to the root of the repository. The file is cached until its inputs change.
func Archive(tb testing.TB, root, image string) string {
	tb.Helper()
	var log strings.Builder
	cmd := exec.CommandContext(tb.Context(), filepath.Join(root, "test/helpers/baseimages/build.sh"), image)
	cmd.Stderr = &log
	path, err := cmd.Output()
	if err != nil {
		tb.Fatalf("build the stand-in for %s: %v\n%s", image, err, &log)
	}
	return strings.TrimSpace(string(path))
}
