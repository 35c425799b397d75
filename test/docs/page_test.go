//go:build linux

package docs

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// block is a code block of a page.
type block struct {
	// place is "file:line" of its first line.
	place string
	// language is the first word after the fence. It is empty for an indented block.
	language string
	// attributes are in braces after the language, such as {file="shop.py"}.
	attributes map[string]string
	lines      []string
	// before is the text between the last fenced block or heading and this block.
	before string
}

// isSession reports whether the block contains commands to run.
func (b block) isSession() bool { return b.language == "console" && b.attributes["skip"] == "" }

// command is a command and its expected output.
type command struct {
	place, text string
	output      []string
}

var (
	fence     = regexp.MustCompile("^( {0,3})```(\\w*) *(?:{(.*)})?$")
	attribute = regexp.MustCompile(`(\w+)="([^"]*)"`)
)

// readPage returns the code blocks of a page.
func readPage(t *testing.T, path string) []block {
	t.Helper()
	text, err := os.ReadFile(path)
	require.NoError(t, err)
	var blocks []block
	var fenced, indented *block
	var indent, before string // the indent belongs to a fence within a list
	end := func(b **block) {
		if *b != nil {
			blocks = append(blocks, **b)
			*b = nil
		}
	}
	for i, line := range strings.Split(string(text), "\n") {
		place := fmt.Sprintf("%s:%d", filepath.Base(path), i+1)
		code, isIndented := strings.CutPrefix(line, "    ")
		switch opening := fence.FindStringSubmatch(line); {
		case fenced != nil && line == indent+"```":
			end(&fenced)
			before = ""
		case fenced != nil:
			fenced.lines = append(fenced.lines, strings.TrimPrefix(line, indent))
		case opening != nil:
			end(&indented)
			indent = opening[1]
			fenced = &block{place: place, language: opening[2], attributes: make(map[string]string), before: before}
			for _, a := range attribute.FindAllStringSubmatch(opening[3], -1) {
				fenced.attributes[a[1]] = a[2]
			}
		case isIndented && indented == nil:
			indented = &block{place: place, lines: []string{code}}
		case isIndented || line == "" && indented != nil:
			indented.lines = append(indented.lines, code)
		case strings.HasPrefix(line, "#"):
			end(&indented)
			before = ""
		default:
			end(&indented)
			before += line + "\n"
		}
	}
	require.Nil(t, fenced, "%s: a block does not end", path)
	end(&indented)
	return blocks
}

// commands returns the commands of a block.
func (b *block) commands(t *testing.T) []command {
	t.Helper()
	var all []command
	for i, line := range b.lines {
		text, is := strings.CutPrefix(line, "$ ")
		switch {
		case is:
			all = append(all, command{place: fmt.Sprintf("%s+%d", b.place, i+1), text: text})
		case len(all) == 0:
			require.Empty(t, line, "%s: output without a command", b.place)
		case continues(all[len(all)-1].text):
			all[len(all)-1].text += "\n" + line
		default:
			all[len(all)-1].output = append(all[len(all)-1].output, line)
		}
	}
	for i := range all {
		for out := all[i].output; len(out) > 0 && out[len(out)-1] == ""; out = all[i].output {
			all[i].output = out[:len(out)-1]
		}
	}
	return all
}

// continues reports whether the command continues on the next line, because of a backslash
// or an open quote.
func continues(text string) bool {
	return strings.HasSuffix(text, `\`) || strings.Count(text, "'")%2 == 1
}

// The ports of the test may be longer or shorter, which changes the columns of tables.
var columnGap, number = regexp.MustCompile(` {2,}`), regexp.MustCompile(`[0-9]+`)

// matcher returns a regular expression for the output. A line with only an ellipsis stands
// for any number of lines. With anyNumbers, the real output may have more lines.
func (c *command) matcher(anyNumbers bool) *regexp.Regexp {
	var b strings.Builder
	b.WriteString("^")
	for _, line := range c.output {
		if strings.TrimSpace(line) == "…" {
			b.WriteString("(?:[^\n]*\n)*?")
		} else {
			b.WriteString(lineMatcher(line, anyNumbers) + "\n")
		}
	}
	if anyNumbers && len(c.output) > 0 {
		b.WriteString("(?:[^\n]*\n)*")
	}
	b.WriteString("$")
	return regexp.MustCompile(b.String())
}

// lineMatcher returns a regular expression for a line. An ellipsis stands for any text.
// With anyNumbers, all numbers match, and "..." is an ellipsis, too, because tables shorten
// long texts.
func lineMatcher(line string, anyNumbers bool) string {
	if anyNumbers {
		line = strings.ReplaceAll(line, "...", "…")
	}
	var parts []string
	for part := range strings.SplitSeq(line, "…") {
		part = columnGap.ReplaceAllString(regexp.QuoteMeta(part), ` +`)
		if anyNumbers {
			part = number.ReplaceAllString(part, `[0-9]+`)
		}
		parts = append(parts, part)
	}
	return strings.Join(parts, `[^\n]*?`) + ` *`
}
