package source

import (
	"fmt"
	"regexp"
	"runtime"
	"slices"
	"strings"

	"github.com/hyperdapr/dapr/pkg/text/printable"
)

// This file writes the commands that the dashboard and the list of what needs attention suggest.

// Environment is the one of a project through which a source was opened.
type Environment struct {
	// Flags choose it, with its cluster and its Namespace.
	Flags     []string
	Namespace string
}

// CommandArguments returns those of a command: its words, the operands, and the flags that have a value. The flags are
// pairs of name and value.
func CommandArguments(words string, operands []string, flags ...string) []string {
	var given []string
	for pair := range slices.Chunk(flags, 2) {
		if pair[1] != "" {
			given = append(given, pair...)
		}
	}
	if slices.ContainsFunc(operands, func(o string) bool { return strings.HasPrefix(o, "-") }) {
		return slices.Concat(strings.Fields(words), given, []string{"--"}, operands)
	}
	return slices.Concat(strings.Fields(words), operands, given)
}

// CommandFor returns a command line of dapr for a shell, with the flags that choose the cluster and the namespace. It returns
// "" if the command cannot reach the source.
func CommandFor(src Source, args ...string) string {
	var flags []string
	if src.Namespace != "default" {
		flags = append(flags, "--namespace", src.Namespace)
	}
	return commandLine(src, args, flags)
}

// PlainCommand is like CommandFor, for commands that know no namespace.
func PlainCommand(src Source, args ...string) string {
	return commandLine(src, args, nil)
}

// commandLine puts the flags of the source at the end of the arguments, or before "--".
func commandLine(src Source, args, namespaceFlag []string) string {
	flags, ok := src.Place().flagsFor(args)
	if !ok {
		return ""
	}
	flags = slices.Concat(flags, namespaceFlag, src.Flags)
	if len(src.Environment.Flags) > 0 && src.Environment.Namespace == src.Namespace {
		flags = src.Environment.Flags
	}
	at := slices.Index(args, "--")
	if at < 0 {
		at = len(args)
	}
	return join(slices.Concat([]string{"dapr"}, args[:at], flags, args[at:]))
}

// KubectlCommand returns a command line of kubectl for a shell, with the flags that choose the cluster.
func KubectlCommand(src Source, args ...string) string {
	return join(slices.Concat([]string{"kubectl"}, args, src.Flags))
}

func join(words []string) string {
	for i, word := range words {
		words[i] = quote(word, runtime.GOOS)
	}
	return strings.Join(words, " ")
}

var plainWord = regexp.MustCompile(`^[\w./:-][\w./:=@+-]*$`)

// quote returns one word for bash and zsh, or on Windows for PowerShell.
func quote(word, goos string) string {
	switch {
	case plainWord.MatchString(word):
		return word
	case goos == "windows":
		return "'" + strings.NewReplacer("'", "''", "‘", "‘‘", "’", "’’", "‚", "‚‚", "‛", "‛‛").Replace(word) + "'"
	case printable.Line(word) == word:
		return "'" + strings.ReplaceAll(word, "'", `'\''`) + "'"
	}
	var b strings.Builder
	for _, c := range []byte(word) {
		if c < ' ' || c > '~' || c == '\'' || c == '\\' {
			fmt.Fprintf(&b, `\x%02x`, c)
		} else {
			b.WriteByte(c)
		}
	}
	return "$'" + b.String() + "'"
}
