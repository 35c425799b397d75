package runner

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
)

// cargoStaging matches the temporary name under which Cargo creates its directory "target".
var cargoStaging = regexp.MustCompile(`^target[[:alnum:]]{6}$`)

// isBuildOutput reports whether .NET, Maven, Gradle or Cargo writes this file or directory. The name alone does not show
// that, because other projects keep sources in bin or build, so the tool's project file must be beside it.
func isBuildOutput(path string) bool {
	parent, name := filepath.Dir(path), filepath.Base(path)
	switch name {
	case "bin", "obj", "packages.lock.json":
		return hasEntry(parent, "*.csproj", "*.fsproj", "*.vbproj")
	case "artifacts":
		return hasEntry(parent, "Directory.Build.props")
	case "target":
		return hasEntry(parent, "pom.xml", "Cargo.toml")
	case "dependency-reduced-pom.xml", "Cargo.lock":
		return true
	case "build":
		return isGradleProject(parent)
	}
	if !cargoStaging.MatchString(name) || !hasEntry(parent, "Cargo.toml") {
		return false
	}
	entries, err := os.ReadDir(path)
	if err != nil {
		return os.IsNotExist(err)
	}
	return len(entries) == 0 || entries[0].Name() == "CACHEDIR.TAG"
}

// isGradleProject reports whether a directory is a project of Gradle. A subproject needs no build file, because the root
// project can configure it.
func isGradleProject(dir string) bool {
	if hasEntry(dir, "?*.gradle", "?*.gradle.kts") {
		return true
	}
	if !hasEntry(filepath.Join(dir, "src"), "main") {
		return false
	}
	for dir != filepath.Dir(dir) {
		dir = filepath.Dir(dir)
		if hasEntry(dir, "settings.gradle", "settings.gradle.kts") {
			return true
		}
	}
	return false
}

// hasEntry reports whether a name in a directory matches one of the patterns.
func hasEntry(dir string, patterns ...string) bool {
	entries, _ := os.ReadDir(dir) // a deleted directory has no entries
	return slices.ContainsFunc(entries, func(entry os.DirEntry) bool {
		return slices.ContainsFunc(patterns, func(pattern string) bool { return matchName(pattern, entry.Name()) })
	})
}
