package mcpserver

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/hyperdapr/dapr/pkg/cli/lint"
	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/text/quantity"
)

const (
	// manualHits is the number of sections that a search returns, and maxHitLine how much of a line, in characters.
	manualHits, maxHitLine = 5, 400
)

func (s *server) addProject() {
	add(s, reads("lint", "Lint resource files",
		"Finds mistakes in the project's components, subscriptions, Configurations, resiliency policies and run files, with file and line. Needs no running app."), lintProject)
	add(s, reads("manual", "Search the manual",
		"Searches the manual of this version of Dapr: APIs, component settings, YAML fields, error codes, limits and commands. Or reads one section."), readManual)
}

type lintInput struct {
	Path string `json:"path,omitempty" jsonschema:"a directory or YAML file within the project; by default the whole project"`
	paged
}

// inProject returns a path relative to the project, with links resolved. It is false for one that leads outside, or
// that is neither a directory nor a YAML file.
func (c *call) inProject(path string) (string, bool) {
	if !filepath.IsAbs(path) {
		path = filepath.Join(c.Folder, path)
	}
	path, err := filepath.EvalSymlinks(path)
	if err != nil {
		return "", false
	}
	info, err := os.Stat(path)
	if err != nil || !info.IsDir() && !slices.Contains([]string{".yaml", ".yml"}, strings.ToLower(filepath.Ext(path))) {
		return "", false
	}
	relative, err := filepath.Rel(c.Folder, path)
	return relative, err == nil && filepath.IsLocal(relative)
}

func lintProject(ctx context.Context, c *call, in lintInput) (response, error) {
	if c.Folder == "" {
		return response{}, usage("the server runs in a home or root directory, not in a project: the user must start it with --project DIR")
	}
	path, ok := c.inProject(in.Path)
	if !ok { // the same words for all causes, so that they do not tell which files exist
		return response{}, usage("path must be an existing directory or YAML file within %s", c.Folder)
	}
	// It gets no environment, whose values a message about a Configuration would quote.
	result, err := lint.Check(nil, []string{filepath.Join(c.Folder, path)}, c.Home)
	if err != nil {
		return response{}, err
	}
	var unchecked error
	if c.Programs.Payload != nil {
		unchecked = lint.AddRejectedValues(ctx, result, c.Layout, c.Programs)
	}
	// Links and run files can lead to any file, and a message may quote it.
	var mistakes []resource.Error
	for _, m := range result.Mistakes {
		file, _ := filepath.Abs(m.File) // lint has opened it by this name
		if m.File, ok = c.inProject(file); ok {
			mistakes = append(mistakes, *m)
		}
	}
	a := response{
		title: fmt.Sprintf("%s in %s.", quantity.Count(len(mistakes), "mistake"), quantity.Count(result.Files, "file")), long: true, whole: `"dapr lint" prints them.`,
		next: `Correct the files, and call again. "manual" has the fields and settings.`,
	}
	if len(mistakes) == 0 {
		a.next = `"doctor" checks whether the components can connect.`
	}
	if unchecked != nil {
		a.title += fmt.Sprintf(" But %v.", unchecked)
	}
	if hidden := len(result.Mistakes) - len(mistakes); hidden > 0 {
		a.omitted = quantity.Count(hidden, "mistake") + ` in files that are outside the project, missing or not YAML. "dapr lint" prints them.`
	}
	list(&a, mistakes, in.Skip, func(m resource.Error) any {
		return object{"file", filepath.ToSlash(m.File), "line", m.Line, "severity", severity(m), "field", m.Field, "message", m.Message}
	})
	return a, nil
}

func severity(m resource.Error) string {
	if m.Harmless && m.Meant == "" {
		return "warning"
	}
	return "error"
}

type manualInput struct {
	Query   string `json:"query,omitempty" jsonschema:"a few keywords, a setting or an error code"`
	Section string `json:"section,omitempty" jsonschema:"instead of query: a section or page to read, such as guide/state.md#transactional-outbox"`
	paged
}

// readManual returns the manual as plain text: it is part of the program, not data.
func readManual(_ context.Context, c *call, in manualInput) (response, error) {
	var text strings.Builder
	if in.Section == "" {
		if err := given("query or section", strings.TrimSpace(in.Query)); err != nil {
			return response{}, err
		}
		hits := c.manual().Search(in.Query, int(in.Skip)+manualHits+1)
		hits = hits[min(len(hits), int(in.Skip)):]
		if len(hits) == 0 {
			return response{title: "No section matches.", next: "Try other keywords, in English."}, nil
		}
		for _, hit := range hits[:min(len(hits), manualHits)] {
			fmt.Fprintf(&text, "Section %s\n", hit.Name)
			for _, line := range hit.Lines {
				fmt.Fprintf(&text, "  %.*s\n", maxHitLine, line)
			}
		}
		a := response{title: "The best lines of the best sections.\n" + text.String(), next: "Give section to read one."}
		if len(hits) > manualHits {
			a.omitted = fmt.Sprintf("sections that match less. Repeat the call with skip=%d.", int(in.Skip)+manualHits)
		}
		return a, nil
	}
	lines := c.manual().Read(in.Section)
	if int(in.Skip) >= len(lines) {
		return response{}, usage("the manual has no such section, or skip is past its end: give query to find one")
	}
	a := response{next: "Give the target of a link as section, or search with query."}
	for i := int(in.Skip); i < len(lines); i++ {
		if text.Len() > 0 && text.Len()+len(lines[i]) > maxData/2 {
			a.omitted = fmt.Sprintf("%s. Repeat the call with skip=%d.", quantity.Count(len(lines)-i, "more line"), i)
			break
		}
		text.WriteString(lines[i] + "\n")
	}
	a.title = text.String()
	return a, nil
}
