// Package version returns the version of the running program. The Makefile sets it
// with linker flags. After "go install MODULE/cmd/...@VERSION", it is the version of the
// module in the build information.
package version

import (
	"cmp"
	"runtime/debug"
	"strings"
	"sync"

	"golang.org/x/mod/module"
)

// Owner is the organisation in the module path.
const Owner = "hyperdapr"

const modulePath = "github.com/" + Owner + "/dapr"

// Set by the linker.
var (
	version    = ""
	commit     = ""
	gitVersion = ""
)

// Version returns the release without a leading "v", or "edge" for other builds of a
// checkout. A program that "go install" built from an untagged commit has Go's
// pseudo-version, such as "0.0.0-20260131120000-0123456789ab".
func Version() string {
	if version != "" {
		return version
	}
	return recorded().version
}

// Commit returns the git commit of the build, or "unknown".
func Commit() string {
	if commit != "" {
		return commit
	}
	return recorded().commit
}

// GitVersion returns the output of "git describe", or the version if it is unknown.
func GitVersion() string { return cmp.Or(gitVersion, Version()) }

// build is what the build information says about a program.
type build struct{ version, commit string }

var recorded = sync.OnceValue(func() build {
	info, ok := debug.ReadBuildInfo()
	if !ok {
		info = new(debug.BuildInfo)
	}
	return fromBuildInfo(info)
})

func fromBuildInfo(info *debug.BuildInfo) build {
	b := build{version: "edge", commit: "unknown"}
	// Only a downloaded module has a checksum. Go also derives a version for a checkout, but
	// that may have changed files.
	if m := info.Main; m.Path == modulePath && m.Sum != "" {
		b.version = strings.TrimPrefix(m.Version, "v")
		if revision, err := module.PseudoVersionRev(m.Version); err == nil {
			b.commit = revision
		}
	}
	for _, s := range info.Settings {
		if s.Key == "vcs.revision" {
			b.commit = s.Value
		}
	}
	return b
}
