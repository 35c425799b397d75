// Package roadtest reads the steps of the guides Deploy and Production, which a reader follows in one project.
package roadtest

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// Step is a command, or a change of a file.
type Step struct {
	// Command is "" for a change of a file. Output has the lines that the page shows, in which "…" stands for any text.
	Command string
	Output  []string
	// Fails says that the command must not succeed.
	Fails bool

	// File is relative to the project. Text is its content, or a diff without a header.
	File, Text string
	IsDiff     bool
}

var (
	block     = regexp.MustCompile("(?ms)^```(\\w+) \\{(.*?)\\}\n(.*?)^```$")
	attribute = regexp.MustCompile(`(\w+)="([^"]*)"`)
)

// Steps returns those of both pages in order. root is the directory of the repository.
func Steps(tb testing.TB, root string) (steps []Step) {
	tb.Helper()
	for _, name := range []string{"deploy.md", "production.md"} {
		page, err := os.ReadFile(filepath.Join(root, "docs", "guide", name))
		require.NoError(tb, err)
		blocks := block.FindAllStringSubmatch(string(page), -1)
		require.Equal(tb, strings.Count(string(page), "```"), 2*len(blocks), "%s has a block without attributes", name)
		for _, b := range blocks {
			steps = append(steps, stepsOf(tb, b[1], b[2], b[3])...)
		}
	}
	return steps
}

func stepsOf(tb testing.TB, language, header, text string) (steps []Step) {
	tb.Helper()
	attributes := make(map[string]string)
	for _, a := range attribute.FindAllStringSubmatch(header, -1) {
		attributes[a[1]] = a[2]
	}
	switch {
	case attributes["file"] != "":
		return []Step{{File: attributes["file"], Text: text}}
	case attributes["patch"] != "":
		return []Step{{File: attributes["patch"], Text: text, IsDiff: true}}
	}
	require.True(tb, language == "console" && strings.HasPrefix(text, "$ "), "this block is no file, patch or session:\n%s", text)
	for line := range strings.SplitSeq(strings.TrimSuffix(text, "\n"), "\n") {
		if command, is := strings.CutPrefix(line, "$ "); is {
			steps = append(steps, Step{Command: command})
			continue
		}
		last := &steps[len(steps)-1]
		last.Output = append(last.Output, line)
	}
	steps[len(steps)-1].Fails = attributes["exit"] != ""
	return steps
}

// Edit writes or patches the step's file in the project's directory. A diff that only adds lines appends them.
func (s Step) Edit(tb testing.TB, project string) {
	tb.Helper()
	path := filepath.Join(project, s.File)
	text := s.Text
	if s.IsDiff {
		former, err := os.ReadFile(path)
		require.NoError(tb, err)
		before, after := s.side('+'), s.side('-')
		text = string(former) + after
		if before != "" {
			require.Equal(tb, 1, strings.Count(string(former), before), "%s must have these lines once:\n%s", s.File, before)
			text = strings.Replace(string(former), before, after, 1)
		}
	}
	require.NoError(tb, os.MkdirAll(filepath.Dir(path), 0o755))
	require.NoError(tb, os.WriteFile(path, []byte(text), 0o644))
}

// side returns the lines of the diff without their marks, except those that have one mark.
func (s Step) side(except byte) string {
	var text strings.Builder
	for line := range strings.Lines(s.Text) {
		if line[0] != except {
			text.WriteString(line[1:])
		}
	}
	return text.String()
}

// OutputPattern matches an output that has the texts of Output in their order.
func (s Step) OutputPattern() string {
	lines := regexp.QuoteMeta(strings.Join(s.Output, "…"))
	return "(?s)" + strings.ReplaceAll(lines, "…", ".*")
}
