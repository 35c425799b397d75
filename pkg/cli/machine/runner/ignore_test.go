package runner

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestIgnoreRules(t *testing.T) {
	base := filepath.Join(t.TempDir(), "app")
	// A name that ends with a slash is a directory.
	for patterns, want := range map[string]struct{ ignored, watched string }{
		"":                    {".git/ .git/HEAD a/node_modules/x.js a/.a.swp", "app.js ../lib/a.js"},
		"*.log":               {"a.log a/b/c.log ../lib/a.log a.log/b", "a.logs log"},
		"build/":              {"build/ a/build/ build/a/b.js", "build builds/"},
		"/build":              {"build build/a", "a/build"},
		"./build":             {"build build/a", "a/build"},
		"a/*.js":              {"a/b.js", "a/b/c.js b/a/c.js"},
		"a/**/gen":            {"a/gen a/b/c/gen/x", "gen b/a/gen"},
		"**/a/b":              {"a/b a/a/b x/y/a/b", "a/x/b"},
		"logs/** !logs/keep":  {"logs/a logs/a/b", "logs/ logs/keep"},
		"logs/ !logs/keep":    {"logs/keep", "keep"},
		"!.env":               {".git/", ".env"},
		"* !*/ !*.py":         {"a.txt a/b.txt", "a/ a/b.py"},
		"[!a]?.tx[s-t] \\!me": {"bb.txt !me", "ab.txt me"},
		"../lib/gen":          {"../lib/gen/a", "lib/gen"},
	} {
		rules, err := newIgnoreRules(base, strings.Fields(patterns))
		require.NoError(t, err)
		for ignored, names := range map[bool]string{true: want.ignored, false: want.watched} {
			for name := range strings.FieldsSeq(names) {
				root := base
				if strings.HasPrefix(name, "../") {
					root = filepath.Join(base, "../lib")
				}
				require.Equal(t, ignored, rules.ignores(root, filepath.Join(base, name), strings.HasSuffix(name, "/")), "%q with %s", patterns, name)
			}
		}
	}
	for pattern, want := range map[string]string{"": "is empty", "!": "is empty", "/": "is empty", "a/[b": "is not a pattern", `build\`: "is not a pattern", `src\gen`: "is not a pattern"} {
		_, err := newIgnoreRules(base, []string{pattern})
		require.ErrorContains(t, err, want, pattern)
	}
}

// Seen from the working directory, its own name is "." and that of its parent "..", which look like hidden files.
func TestAWatchedParentIncludesTheWorkingDirectory(t *testing.T) {
	root := t.TempDir()
	rules, err := newIgnoreRules(filepath.Join(root, "apps", "shop"), nil)
	require.NoError(t, err)
	for name, ignored := range map[string]bool{"apps/shop/app.py": false, "apps/lib/a.py": false, "a.py": false, "apps/shop/.env": true, "apps/.git/HEAD": true} {
		require.Equal(t, ignored, rules.ignores(root, filepath.Join(root, name), false), name)
	}
}

func TestTheOutputOfBuildToolsIsIgnored(t *testing.T) {
	for name, c := range map[string]struct{ files, root, patterns, command, ignored, watched string }{
		".NET": {
			files: "Directory.Build.props a/a.csproj lib/b/b.fsproj", command: "dotnet run --project a/a.csproj",
			ignored: "a/bin a/obj/Debug/a.cs lib/b/bin/b.dll artifacts/obj/a", watched: "a/a.csproj a/Pages/bin/a.cs bin/run a/build/a.props",
		},
		"Maven": {files: "pom.xml a/pom.xml", ignored: "target a/target/classes/A.class dependency-reduced-pom.xml", watched: "a/src/main/java/target/A.java"},
		"Gradle": {
			files:   "settings.gradle a/build.gradle.kts libs/b/src/main/B.java",
			ignored: "build/x a/build/x libs/b/build/x", watched: "libs/b/src/main/build/B.java web/build/x.js",
		},
		"Cargo": {
			files:   "Cargo.toml targetAb12Cd/CACHEDIR.TAG targetserver/Cargo.toml",
			ignored: "target/debug/a Cargo.lock targetAb12Cd targetG0ne00", watched: "src/bin/a.rs src/target/a.rs targetserver/src/a.rs",
		},
		"Node":             {files: "package.json src/main/a.js .gradle/x", watched: "bin/www build/a.js obj/a target/a artifacts/a"},
		"a watched output": {files: "a.csproj", root: "bin", watched: "bin bin/Debug/a.dll"},
		"a negation":       {files: "a.csproj", patterns: "!bin/", ignored: "obj/a", watched: "bin/a.dll"},
		"a built program":  {files: "a.csproj", command: "dotnet ./bin/Debug/a.dll", ignored: "obj/a", watched: "bin/Debug/b.dll"},
	} {
		base := t.TempDir()
		for file := range strings.FieldsSeq(c.files) {
			require.NoError(t, os.MkdirAll(filepath.Join(base, filepath.Dir(file)), 0o700))
			require.NoError(t, os.WriteFile(filepath.Join(base, file), nil, 0o600))
		}
		rules, err := newIgnoreRules(base, strings.Fields(c.patterns))
		require.NoError(t, err)
		rules.command = strings.Fields(c.command)
		for ignored, files := range map[bool]string{true: c.ignored, false: c.watched} {
			for file := range strings.FieldsSeq(files) {
				require.Equal(t, ignored, rules.ignores(filepath.Join(base, c.root), filepath.Join(base, file), false), "%s: %s", name, file)
			}
		}
	}
}

func FuzzIgnoreRules(f *testing.F) {
	f.Add("a/**/[!b]*/", "a/b/c")
	f.Fuzz(func(t *testing.T, pattern, name string) {
		base := filepath.FromSlash("/app")
		rules, err := newIgnoreRules(base, []string{pattern})
		if err != nil {
			return
		}
		require.False(t, rules.ignores(base, base, true), "what the user names is watched")
		if dir := filepath.Join(base, name); rules.ignores(base, dir, true) {
			require.True(t, rules.ignores(base, filepath.Join(dir, "file"), false))
		}
	})
}

func TestTheEnvironmentsOfAProjectAreIgnored(t *testing.T) {
	dir := t.TempDir()
	ignore, err := newIgnoreRules(dir, nil)
	require.NoError(t, err)
	ignore.runFile = filepath.Join(dir, "dapr.yaml")
	file := filepath.Join(dir, "environments", "staging", "environment.yaml")
	code := filepath.Join(dir, "environments", "settings.py")
	require.NoError(t, os.MkdirAll(filepath.Dir(file), 0o700))
	for _, path := range []string{file, code} {
		require.NoError(t, os.WriteFile(path, nil, 0o600))
		require.True(t, ignore.ignores(dir, file, false))
	}
	require.False(t, ignore.ignores(dir, code, false))
}
