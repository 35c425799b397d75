package starter

import (
	"maps"
	"slices"
)

// language describes the project in one directory of _templates.
type language struct {
	title string
	// needs names the toolchain, with its oldest version.
	needs string
	// runner is the argument of "dapr test init" for the setup file in testDir.
	runner, testDir string
	// testCommand runs the tests of the project in the directory DIR.
	testCommand string
}

var languages = map[string]language{
	"python": {
		title: "Python", needs: "Python 3.15", runner: "pytest", testDir: "tests",
		testCommand: "DIR/.venv/bin/python -m pytest DIR",
	},
	"javascript": {
		title: "JavaScript", needs: "Node.js 26", runner: "node", testDir: "tests",
		testCommand: "npm test --prefix DIR",
	},
	"go": {
		title: "Go", needs: "Go 1.27", runner: "go", testDir: "tests",
		testCommand: "go test -C DIR -count=1 ./tests", // Go's cache does not know that the tests depend on the apps.
	},
	"java": {
		title: "Java", needs: "Maven 3.10, and Java 25", runner: "junit", testDir: "tests/src/test/java/shop",
		testCommand: "mvn -f DIR test",
	},
	"csharp": {
		title: "C#", needs: ".NET 10", runner: "xunit", testDir: "Tests",
		testCommand: "dotnet test DIR",
	},
}

// Languages returns the names of the languages, sorted.
func Languages() []string { return slices.Sorted(maps.Keys(languages)) }
