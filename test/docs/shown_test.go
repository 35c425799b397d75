//go:build linux

package docs

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"unicode"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	cli "github.com/hyperdapr/dapr/pkg/cli/cmd/root"
	"github.com/hyperdapr/dapr/pkg/cli/cmdutil"
	"github.com/hyperdapr/dapr/pkg/cli/iostreams"
	"github.com/hyperdapr/dapr/pkg/cli/machine/runfile"
	"github.com/hyperdapr/dapr/pkg/resource"
)

// notRun lists the blocks that the tests do not run, by page and first line, each with the
// reason. "*" stands for all blocks of a page. The tests in this file check them in other
// ways.
var notRun = map[string]map[string]string{
	"README.md": {
		"make demo   # builds dapr, and runs sample apps; uses sudo only if Node, npm or Python is missing": "the demo has its own test, and make would run this very test",
		"make install PREFIX=~/.local     # puts dapr into ~/.local/bin, which must be in your PATH":        "test/install, test/starter and the cluster tests run these commands",
	},
	"CONTRIBUTING.md": {
		"make            # lists all targets": "make would run this very test",
	},
	"docs/contributing/architecture.md": {
		"pkg/blocks/state/": "a list of files",
	},
	"docs/reference/cli.md": {
		"*": "generated from the commands",
	},
	"docs/contributing/development.md": {
		"make            # lists the targets":                       "make would run this very test",
		"go test ./test/daprd -run Killed -events 100000 -rate 500": "make test-all runs these tests with less load",
	},
	"docs/guide/install.md":          {"*": "test/install runs the commands"},
	"docs/contributing/releasing.md": {"*": "test/release checks the result of the commands"},
}

// pagesWithBlocks returns the blocks of all pages, by path.
func pagesWithBlocks(t *testing.T) map[string][]block {
	t.Helper()
	patterns := []string{"README.md", "CONTRIBUTING.md", "docs/*.md", "docs/guide/*.md", "docs/reference/*.md", "docs/contributing/*.md", "samples/*/README.md"}
	pages := make(map[string][]block)
	for _, pattern := range patterns {
		paths, err := filepath.Glob(filepath.Join(root, pattern))
		require.NoError(t, err)
		require.NotEmpty(t, paths, pattern)
		for _, path := range paths {
			rel, err := filepath.Rel(root, path)
			require.NoError(t, err)
			pages[filepath.ToSlash(rel)] = readPage(t, path)
		}
	}
	return pages
}

// isRun reports whether TestPages runs the block.
func (b *block) isRun() bool {
	return b.isSession() || b.attributes["skip"] == "" && b.attributes["file"] != ""
}

func TestAllBlocksAreRunOrHaveReason(t *testing.T) {
	pages := pagesWithBlocks(t)
	for page, blocks := range pages {
		reasons := notRun[page]
		used := make(map[string]bool)
		for _, b := range blocks {
			key := b.lines[0]
			if reasons["*"] != "" {
				key = "*"
			}
			switch {
			case b.isRun():
				assert.NotContains(t, reasons, b.lines[0], "%s: the block is run; remove it from notRun", b.place)
			case b.attributes["skip"] != "", b.attributes["from"] != "":
			case b.language == "mermaid": // test/site draws it
			case reasons[key] != "":
				used[key] = true
			default:
				t.Errorf("%s: no test runs this block: make it a session (```console) or a file ({file=\"…\"}), "+
					"name its source ({from=\"…\"}), write a reason ({skip=\"…\"}), or add it to notRun in test/docs/shown_test.go\n%s",
					b.place, strings.Join(b.lines, "\n"))
			}
		}
		for line := range reasons {
			assert.True(t, used[line], "notRun lists a block that %s does not have: %s", page, line)
		}
	}
	for page := range notRun {
		assert.Contains(t, pages, page, "notRun lists a page that does not exist")
	}
}

// A reader on GitHub does not see {skip="…"}.
func TestTextMarksCSharpAndJavaAsNotRun(t *testing.T) {
	for _, blocks := range pagesWithBlocks(t) {
		for _, b := range blocks {
			if slices.Contains([]string{"csharp", "java"}, b.language) && !b.isRun() && b.attributes["from"] == "" {
				assert.Regexp(t, "not run|outside CI", b.before, "%s: the text before the block does not say so", b.place)
			}
		}
	}
}

// GitHub shows only the content of a block, not its attributes.
func TestTextNamesFiles(t *testing.T) {
	for _, blocks := range pagesWithBlocks(t) {
		for _, b := range blocks {
			if file := b.attributes["file"]; file != "" {
				assert.Contains(t, b.before, "`"+file+"`", "%s: the text before the block does not name its file", b.place)
			}
		}
	}
}

func TestArchitectureListsAllPackages(t *testing.T) {
	text, err := os.ReadFile(filepath.Join(root, "docs", "contributing", "architecture.md"))
	require.NoError(t, err)
	for _, dir := range []string{"", "cli", "controlplane", "sidecar", "drivers", "blocks", "runtime"} {
		entries, err := os.ReadDir(filepath.Join(root, "pkg", dir))
		require.NoError(t, err)
		for _, entry := range entries {
			if entry.IsDir() {
				assert.Regexp(t, "[`/]"+entry.Name()+"[`/]", string(text), "docs/contributing/architecture.md lacks pkg/%s", filepath.Join(dir, entry.Name()))
			}
		}
	}
}

var (
	inlineCode = regexp.MustCompile("`(dapr [^`]+)`")
	// cliCall matches calls of dapr in a shell command.
	cliCall = regexp.MustCompile(`(?:^|[\s(|])dapr( [^|>&;)#]*)?`)
	quoted  = regexp.MustCompile(`'[^']*'|"[^"]*"`)
)

// All commands in blocks and sentences must exist, with all their flags.
func TestCommandsExist(t *testing.T) {
	checked := 0
	for page, blocks := range pagesWithBlocks(t) {
		for _, b := range blocks {
			usage := page == "docs/reference/cli.md" && b.language == ""
			if usage || slices.Contains([]string{"yaml", "json", "js", "ts", "go", "python", "csharp", "java"}, b.language) {
				continue
			}
			text := strings.ReplaceAll(strings.Join(b.lines, "\n"), "\\\n", " ")
			for line := range strings.SplitSeq(text, "\n") {
				if b.language == "console" || strings.HasPrefix(b.lines[0], "$ ") {
					command, is := strings.CutPrefix(line, "$ ")
					if !is {
						continue
					}
					line = command
				}
				line, _, _ = strings.Cut(line, "# ")
				if strings.HasPrefix(b.lines[0], "curl -fsSLO") || strings.HasPrefix(line, "    ") {
					continue // dapr is a file or an argument here
				}
				if strings.HasPrefix(line, "helm ") {
					continue // the Helm release is also named dapr
				}
				for _, call := range cliCall.FindAllStringSubmatch(quoted.ReplaceAllString(line, "X"), -1) {
					checked++
					assert.NoError(t, parse(t, call[1], true), "%s: dapr%s", b.place, call[1])
				}
			}
		}
		text, err := os.ReadFile(filepath.Join(root, page))
		require.NoError(t, err)
		for _, m := range inlineCode.FindAllStringSubmatch(string(text), -1) {
			checked++
			command := strings.NewReplacer("…", "", "\n", " ").Replace(m[1])
			assert.NoError(t, parse(t, strings.TrimPrefix(quoted.ReplaceAllString(command, "X"), "dapr"), false), "%s: %s", page, m[1])
		}
	}
	require.Greater(t, checked, 150, "number of commands")
}

// parse parses a command line without running it. If complete is false, arguments may be
// missing, as in a sentence.
func parse(t *testing.T, line string, complete bool) error {
	t.Helper()
	streams, _, _, _ := iostreams.Test()
	cmd, args, err := cli.NewCmdRoot(cmdutil.NewFactory(nil, streams)).Find(strings.Fields(line))
	if err != nil {
		return err
	}
	cmd.InitDefaultHelpFlag()
	err = cmd.ParseFlags(args)
	switch {
	case err != nil && !complete && strings.Contains(err.Error(), "needs an argument"):
		return nil
	case err != nil:
		return err
	case cmd.Name() == "trace": // it takes an id, beside its subcommand
		return cmd.ValidateArgs(cmd.Flags().Args())
	case cmd.HasSubCommands() && cmd.HasParent() && len(cmd.Flags().Args()) > 0 && cmd.ArgsLenAtDash() != 0:
		return fmt.Errorf("unknown command %q for %q", cmd.Flags().Arg(0), cmd.CommandPath())
	case complete:
		return cmd.ValidateArgs(cmd.Flags().Args())
	}
	return nil
}

func TestYAMLIsValid(t *testing.T) {
	resources, runFiles := 0, 0
	for page, blocks := range pagesWithBlocks(t) {
		for _, b := range blocks {
			text := strings.Join(b.lines, "\n") + "\n"
			switch {
			case b.language != "yaml":
			case strings.Contains(text, "apiVersion: dapr.io/"):
				resources++
				_, err := resource.Parse(b.place, []byte(text))
				assert.NoError(t, err)
			case filepath.Base(page) == "self-hosted.md": // its sessions read the files
			case strings.HasPrefix(text, "version: 1\napps:"):
				runFiles++
				dir := t.TempDir()
				require.NoError(t, os.Mkdir(filepath.Join(dir, "node"), 0o755))
				require.NoError(t, os.WriteFile(filepath.Join(dir, "config.yaml"), nil, 0o644))
				require.NoError(t, os.WriteFile(filepath.Join(dir, "dapr.yaml"), []byte(text), 0o644))
				_, err := runfile.Source{Path: dir}.Read(nil)
				assert.NoError(t, err, b.place)
			}
		}
	}
	require.Positive(t, resources)
	require.Positive(t, runFiles)
}

// formats returns regular expressions for all strings in the code, in which format verbs
// match any text.
var formats = sync.OnceValues(func() ([]*regexp.Regexp, error) {
	verb := regexp.MustCompile(`%[+#]?[a-z]`)
	var all []*regexp.Regexp
	err := filepath.WalkDir(filepath.Join(root, "pkg"), func(path string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
			return err
		}
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
		if err != nil {
			return err
		}
		ast.Inspect(file, func(n ast.Node) bool {
			literal, ok := n.(*ast.BasicLit)
			if !ok || literal.Kind != token.STRING {
				return true
			}
			text, err := strconv.Unquote(literal.Value)
			letters := strings.Count(strings.Map(func(r rune) rune {
				if unicode.IsLetter(r) {
					return 'x'
				}
				return -1
			}, verb.ReplaceAllString(text, "")), "x")
			if err == nil && letters >= 8 && !strings.Contains(text, "\n") {
				var parts []string
				for _, part := range verb.Split(text, -1) {
					parts = append(parts, regexp.QuoteMeta(part))
				}
				// The code may append to a string, as in "Waiting for " + name.
				expression := strings.Join(parts, ".*")
				if strings.HasSuffix(text, " ") {
					expression += ".*"
				}
				if strings.HasPrefix(text, ";") {
					expression = ".*" + expression
				}
				all = append(all, regexp.MustCompile("^(?:[a-z-]+: )?"+expression+"$"))
			}
			return true
		})
		return nil
	})
	return all, err
})

// Status lines in blocks that are not run must come from strings in the code.
func TestStatusLinesAreInCode(t *testing.T) {
	all, err := formats()
	require.NoError(t, err)
	status := regexp.MustCompile(`^(?:✅|❌|ℹ️|⚠|⌛) +(.*)$`)
	checked := 0
	for _, blocks := range pagesWithBlocks(t) {
		for _, b := range blocks {
			if b.isRun() {
				continue
			}
			for i, line := range b.lines {
				m := status.FindStringSubmatch(line)
				if m == nil {
					continue
				}
				checked++
				is := func(format *regexp.Regexp) bool { return format.MatchString(m[1]) }
				assert.True(t, slices.ContainsFunc(all, is), "%s+%d: no code in pkg/ prints this line: %s", b.place, i+1, line)
			}
		}
	}
	require.GreaterOrEqual(t, checked, 5, "number of status lines")
}
