package cmdutil

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"unicode/utf16"
)

// This file writes environment variables as commands that a shell evaluates.

// The shells. Sh also stands for bash and zsh.
const (
	ShellSh         = "sh"
	ShellPowerShell = "powershell"
)

var identifier = regexp.MustCompile(`^[A-Za-z_][A-Za-z0-9_]*$`)

// EnvScript returns the commands that set the variables, and remove those that are empty. No part of a value is
// evaluated. skipped has the names that are no identifiers.
func EnvScript(shell string, variables map[string]string) (script string, skipped []string) {
	var b strings.Builder
	for _, name := range slices.Sorted(maps.Keys(variables)) {
		switch value := variables[name]; {
		case !identifier.MatchString(name):
			skipped = append(skipped, name)
		case shell == ShellPowerShell && value == "":
			fmt.Fprintf(&b, "Remove-Item Env:%s -ErrorAction Ignore\n", name)
		case shell == ShellPowerShell:
			fmt.Fprintf(&b, "$env:%s = \"%s\"\n", name, escapePowerShell(value))
		case value == "":
			fmt.Fprintf(&b, "unset %s;\n", name)
		default:
			fmt.Fprintf(&b, "export %s='%s';\n", name, strings.ReplaceAll(value, "'", `'\''`))
		}
	}
	return b.String(), skipped
}

// escapePowerShell returns one line of ASCII: PowerShell evaluates a pipe line by line, decodes it with the console's
// code page, and takes typographic quotes for quotes.
func escapePowerShell(value string) string {
	var b strings.Builder
	for _, c := range utf16.Encode([]rune(value)) {
		if c < ' ' || c > '~' || strings.ContainsRune("\"$`", rune(c)) {
			fmt.Fprintf(&b, "$([char]%d)", c)
		} else {
			b.WriteByte(byte(c))
		}
	}
	return b.String()
}
