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
	// randomIDs tells that the app chooses the ID of an order, instead of the caller.
	randomIDs bool
}

var languages = map[string]language{
	"python": {
		title: "Python", needs: "Python 3.11", runner: "pytest", testDir: "tests",
		testCommand: "DIR/.venv/bin/python -m pytest DIR",
	},
	"javascript": {
		title: "JavaScript", needs: "Node.js 20.12", runner: "node", testDir: "tests",
		testCommand: "npm test --prefix DIR",
	},
	"go": {
		title: "Go", needs: "Go 1.26.4", runner: "go", testDir: "tests",
		testCommand: "go test -C DIR -count=1 ./tests", // Go's cache does not know that the tests depend on the apps.
	},
	"java": {
		title: "Java", needs: "Maven, and Java 17", runner: "junit", testDir: "tests/src/test/java/shop",
		testCommand: "mvn -f DIR test",
	},
	"csharp": {
		title: "C#", needs: ".NET 10", runner: "xunit", testDir: "Tests",
		testCommand: "dotnet test DIR", randomIDs: true,
	},
}

// repeats is what the project's README says about a repeated order.
func (l language) repeats() string {
	if l.randomIDs {
		return "Each request places a new order with a random ID, so a repeated request charges again."
	}
	return "The `id` in `order.json` names the order, so a repeated request charges only once. Change it to place another order."
}

// Languages returns the names of the languages, sorted.
func Languages() []string { return slices.Sorted(maps.Keys(languages)) }
