package runfile

import (
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/hyperdapr/dapr/pkg/resource"
)

// outputs has the directories that build tools create, each with the endings of the files beside it that show such a tool.
var outputs = map[string][]string{
	"target": {"pom.xml"},
	"build":  {"build.gradle", "build.gradle.kts", "package.json"},
	"dist":   {"package.json"},
	"bin":    {".csproj"},
}

// outputDepth is that of bin/Debug/net8.0/publish.
const outputDepth = 4

// projectFiles show that a directory has a project of its own, wherever it is.
var projectFiles = []string{".git", Name, "dapr.yml", "Dockerfile", "go.mod", "pom.xml", ".csproj"}

// SourceDir returns the directory of the project whose build writes dir, such as api for api/target or api/build/libs.
// It returns any other directory as it is.
func SourceDir(dir string) string {
	output := dir
	for range outputDepth {
		if hasFile(output, projectFiles) {
			break
		}
		source := filepath.Dir(output)
		endings := outputs[filepath.Base(output)]
		if len(endings) > 0 && hasFile(source, endings) {
			return source
		}
		output = source
	}
	return dir
}

func hasFile(dir string, endings []string) bool {
	entries, _ := os.ReadDir(dir) // a directory that cannot be read has no project
	return slices.ContainsFunc(entries, func(entry os.DirEntry) bool {
		return slices.ContainsFunc(endings, func(ending string) bool { return strings.HasSuffix(entry.Name(), ending) })
	})
}

// appDir returns the absolute path of an app's directory, or "". Only an app that runs on this machine needs the output of
// a build there, because an image builds its own.
func (r *reader) appDir(field, base, given string) string {
	dir := filepath.Join(base, strings.ReplaceAll(given, `\`, "/"))
	isUnbuilt := given != "" && !exists(dir) && SourceDir(dir) != dir
	if r.isSelfHosted || !isUnbuilt {
		return r.path(field, base, given, true)
	}
	message := dir + ` does not exist: build the app before "dapr run". A deployment builds it in its image`
	r.warnings = append(r.warnings, &resource.Error{File: r.file, Field: field, Message: message})
	return dir
}
