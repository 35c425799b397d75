package main

import (
	"bytes"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"
)

// flagGroup is a section of cli.md with flags that many commands have.
type flagGroup struct {
	title string
	// model is the command from which the section takes the flags' defaults, variables and help texts.
	model string
	names []string
}

var flagGroups = []flagGroup{
	{"Cluster", "components", []string{"kubernetes", "kubeconfig", "context"}},
	{"App and namespace", "state", []string{"app-id", "namespace"}},
	{"Sidecars by address", "list", []string{"sidecars"}},
	{"Output format", "state list", []string{"output"}},
	{"Output format without a variable", "stop", []string{"output"}},
	{"Output format of jobs", "jobs list", []string{"output"}},
	{"Error format", "test advance", []string{"output"}},
	{"Output file", "backup", []string{"output-file"}},
	{"Resource lists", "components", []string{"name", "namespace", "all-namespaces", "output"}},
	{"Workflow instance selection", "workflow purge", []string{
		"filter-name", "filter-status", "filter-key", "filter-id-prefix", "filter-min-age", "filter-max-age", "all", "dry-run",
	}},
}

// synonyms matches, by the name of a flag, the help texts that say the same as each other in different words.
var synonyms = map[string]*regexp.Regexp{
	"kubernetes": regexp.MustCompile(`^(Call|Check|List|Query|Restart|Show|Use) .*the current Kubernetes cluster$`),
	"app-id":     regexp.MustCompile(`^(ID of the app \(default: the only one\)|The app; not needed if only one runs(, or only one has a workflow worker)?)$`),
	"namespace":  regexp.MustCompile(`^Namespace of the apps?$`),
}

const sharedIntro = `
## Shared flags

Each flag is described once. The line "Shared flags" of a command links to the others that it accepts, which are in this section or
in the table of another command.
`

// sharedSection is a flagGroup with the rows of its table.
type sharedSection struct {
	title string
	rows  []flagRow
}

// sharedFlags are the flags that cli.md describes once for all commands that have them.
type sharedFlags []sharedSection

// findSharedFlags reads the flags of each group from its model command.
func findSharedFlags(root *cobra.Command, groups []flagGroup) (sharedFlags, error) {
	var shared sharedFlags
	for _, group := range groups {
		model, _, err := root.Find(strings.Fields(group.model))
		if err != nil {
			return nil, fmt.Errorf("find the shared flags %q: %w", group.title, err)
		}
		rows := flagRows(model.NonInheritedFlags())
		section := sharedSection{title: group.title}
		for _, name := range group.names {
			i := slices.IndexFunc(rows, func(row flagRow) bool { return row.name == name })
			if i < 0 {
				return nil, fmt.Errorf("%q has no flag --%s: change flagGroups in docs/gen", model.CommandPath(), name)
			}
			section.rows = append(section.rows, rows[i])
		}
		shared = append(shared, section)
	}
	return shared, nil
}

func (shared sharedFlags) write(b *bytes.Buffer) {
	trimEnd(b)
	b.WriteString(sharedIntro + "\n")
	for _, section := range shared {
		fmt.Fprintf(b, "### %s\n\n", section.title)
		writeFlags(b, section.rows)
	}
}

// split divides the flags of a command into the rows of its own table, and links to the shared ones.
func (shared sharedFlags) split(rows []flagRow) (own []flagRow, links []string) {
	own = slices.Clone(rows)
	for _, section := range shared {
		for _, row := range section.rows {
			if i := slices.IndexFunc(own, row.equivalent); i >= 0 {
				own = slices.Delete(own, i, i+1)
				links = append(links, fmt.Sprintf("[`--%s`](#%s)", row.name, headingAnchor(section.title)))
			}
		}
	}
	return own, links
}

// equivalent reports whether two rows differ at most in the wording of their help texts.
func (row flagRow) equivalent(other flagRow) bool {
	if same := synonyms[row.name]; same != nil && same.MatchString(row.meaning) && same.MatchString(other.meaning) {
		other.meaning = row.meaning
	}
	return row == other
}
