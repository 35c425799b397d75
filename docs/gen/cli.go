package main

import (
	"bytes"
	"fmt"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/hyperdapr/dapr/pkg/cli/cmd/root"
	"github.com/hyperdapr/dapr/pkg/cli/cmdutil"
	"github.com/hyperdapr/dapr/pkg/cli/iostreams"
)

const cliPage = "docs/reference/cli.md"

const intro = `<!-- Written by "make docs" from the commands: change their help texts. -->

# The command dapr

You can set every flag on the command line, by an environment variable, or in the file
` + "`~/.dapr/cli.yaml`" + `. The file can set a flag for all commands or for one command:

` + "```yaml" + `
log-as-json: true
run:
  log-level: debug
` + "```" + `

The variable of ` + "`--app-id` is `DAPR_APP_ID`" + `, and so on. A flag with the mark † has no variable.
The command line overrides the environment, and the environment overrides the file. An empty variable has no effect.
A switch is off unless its table has a default.
Variables that ` + "`dapr run`" + ` sets for apps, such as ` + "`DAPR_HTTP_PORT`" + `, do not set flags. So an app can start
` + "`dapr`" + ` without passing on its own ports.

The exit code is 0 for success, 1 for a failed command, 130 after an interruption, and 255 for an invalid command line.
` + "`dapr run`" + ` returns the exit code of the app.

## Common forms

| form | meaning |
|---|---|
| ` + "`--app-id`, `-a`" + ` | names the app. In ` + "`dapr dashboard`, `-a`" + ` is the address |
| ` + "`30s`, `1d12h`, `1w`" + ` | a duration, in every flag or argument that takes a time. A day has 24 hours. A flag that counts seconds takes only whole seconds |
| ` + "`a,b`" + ` | a list. In a flag or its variable, line breaks separate items as commas do |
| ` + "`--limit 0`" + ` | lists all; for actors and traces, up to the number in the flag's help |
| ` + "`list`" + ` | the subcommand that lists. An empty list has the exit code 0, and is ` + "`[]`" + ` in JSON |
| ` + "`-o json`" + ` | chooses the format, also [of errors](json-output.md). Where ` + "`-o`" + ` is a file, a directory or a workflow's output, the command warns |
`

// cli returns the page docs/reference/cli.md.
func cli() ([]byte, error) {
	streams, _, _, _ := iostreams.Test()
	cmd := root.NewCmdRoot(cmdutil.NewFactory(nil, streams))
	shared, err := findSharedFlags(cmd, flagGroups)
	if err != nil {
		return nil, err
	}
	var b bytes.Buffer
	b.WriteString(intro)
	b.WriteString("\n## Flags of every command\n\n")
	help := flagRow{name: "help", shorthand: "h", meaning: "Print the help of the command"}
	writeFlags(&b, append([]flagRow{help}, flagRows(cmd.PersistentFlags())...))
	shared.write(&b)
	for _, sub := range cmd.Commands() {
		shared = writeCommand(&b, sub, shared)
	}
	trimEnd(&b)
	return b.Bytes(), nil
}

// writeCommand writes a command and its subcommands. It returns shared with their tables added, so that later commands
// link to a flag instead of repeating it.
func writeCommand(b *bytes.Buffer, cmd *cobra.Command, shared sharedFlags) sharedFlags {
	if !cmd.IsAvailableCommand() {
		return shared
	}
	trimEnd(b)
	fmt.Fprintf(b, "\n## %s\n\n", cmd.CommandPath())
	text := cmd.Long
	if text == "" {
		text = cmd.Short + "."
	}
	fmt.Fprintf(b, "%s\n\n", strings.TrimSpace(text))
	hasArguments := strings.TrimSuffix(cmd.UseLine(), " [flags]") != cmd.CommandPath()
	if cmd.Runnable() && hasArguments {
		fmt.Fprintf(b, "    %s\n\n", cmd.UseLine())
	}
	if cmd.Example != "" {
		fmt.Fprintf(b, "```sh\n%s\n```\n\n", unindent(cmd.Example))
	}
	own, links := shared.split(flagRows(cmd.NonInheritedFlags()))
	writeFlags(b, own)
	shared = append(shared, sharedSection{title: cmd.CommandPath(), rows: own})
	links = append(links, inheritedFlags(cmd)...)
	if len(links) > 0 {
		fmt.Fprintf(b, "Shared flags: %s.\n", strings.Join(links, ", "))
	}
	for _, sub := range cmd.Commands() {
		shared = writeCommand(b, sub, shared)
	}
	return shared
}

// inheritedFlags returns links to the parent commands whose flags the command accepts too. It omits the root.
func inheritedFlags(cmd *cobra.Command) (links []string) {
	for parent := cmd.Parent(); parent.HasParent(); parent = parent.Parent() {
		if parent.HasAvailablePersistentFlags() {
			links = append(links, fmt.Sprintf("those of [`%s`](#%s)", parent.CommandPath(), headingAnchor(parent.CommandPath())))
		}
	}
	return links
}

// flagRow is what the page says about a flag.
type flagRow struct {
	name, shorthand, defaultValue, variable, meaning string
}

// flagRows returns the rows of the visible flags, except --help.
func flagRows(flags *pflag.FlagSet) (rows []flagRow) {
	flags.VisitAll(func(f *pflag.Flag) {
		if !f.Hidden && f.Name != "help" {
			rows = append(rows, flagRow{f.Name, f.Shorthand, f.DefValue, cmdutil.EnvName(f), f.Usage})
		}
	})
	return rows
}

// writeFlags writes a table and an empty line, or nothing if there are no rows.
func writeFlags(b *bytes.Buffer, rows []flagRow) {
	if len(rows) == 0 {
		return
	}
	b.WriteString("| flag | default | meaning |\n|---|---|---|\n")
	for _, row := range rows {
		name := "`--" + row.name + "`"
		if row.shorthand != "" {
			name += ", `-" + row.shorthand + "`"
		}
		if row.defaultValue == "false" {
			row.defaultValue = ""
		}
		if row.variable == "" {
			name += "†"
		}
		fmt.Fprintf(b, "| %s | %s | %s |\n", name, code(row.defaultValue), escape(row.meaning))
	}
	b.WriteString("\n")
}

// headingAnchor returns the anchor of a heading that has only letters, hyphens and spaces.
func headingAnchor(heading string) string {
	return strings.ReplaceAll(strings.ToLower(heading), " ", "-")
}

// unindent removes the two spaces before each line of an example.
func unindent(s string) string {
	lines := strings.Split(s, "\n")
	for i, line := range lines {
		lines[i] = strings.TrimPrefix(line, "  ")
	}
	return strings.Join(lines, "\n")
}
