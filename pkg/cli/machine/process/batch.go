package process

import (
	"errors"
	"path/filepath"
	"strings"
)

// isBatch reports whether a file is a Windows batch file, as npm and many other commands
// are. Windows runs these with cmd.exe.
func isBatch(path string) bool {
	extension := strings.ToLower(filepath.Ext(path))
	return extension == ".bat" || extension == ".cmd"
}

// batchLine returns a command line that runs a batch file with cmd.exe. cmd.exe and the
// programs in the batch file have different quoting rules, and the line follows both.
// Otherwise cmd.exe could run parts of the arguments as commands.
func batchLine(file string, args []string) (string, error) {
	var b strings.Builder
	// /e:ON enables extensions, /v:OFF disables delayed expansion, /d disables AutoRun.
	// With /c, cmd.exe removes the first and the last quote.
	b.WriteString(`cmd.exe /e:ON /v:OFF /d /c ""` + file + `"`)
	for _, arg := range args {
		if strings.ContainsAny(arg, "\x00\r\n") {
			return "", errors.New("the app's command is a batch file, and one of its arguments has a line break, which batch files do not support: run the program that the batch file starts")
		}
		b.WriteByte(' ')
		writeBatchArg(&b, arg)
	}
	b.WriteByte('"')
	return b.String(), nil
}

func writeBatchArg(b *strings.Builder, arg string) {
	// A backslash at the end would escape a quote that the batch file adds.
	quoted := arg == "" || strings.HasSuffix(arg, `\`) || strings.ContainsFunc(arg, isSpecial)
	if quoted {
		b.WriteByte('"')
	}
	backslashes := 0
	for i := range len(arg) {
		switch c := arg[i]; c {
		case '\\':
			backslashes++
		case '"':
			// Double the quote and the backslashes before it. Programs read this as one
			// quote, and cmd.exe does not end the quoted text.
			b.WriteString(strings.Repeat(`\`, backslashes) + `"`)
			backslashes = 0
		case '%':
			// Insert %cd:~,%, which expands to nothing, so that cmd.exe does not expand
			// a variable in the argument.
			b.WriteString("%%cd:~,")
			backslashes = 0
		default:
			backslashes = 0
		}
		b.WriteByte(arg[i])
	}
	if quoted {
		b.WriteString(strings.Repeat(`\`, backslashes) + `"`)
	}
}

// isSpecial reports whether a character may have a meaning for cmd.exe.
func isSpecial(c rune) bool {
	isWord := c >= 'a' && c <= 'z' || c >= 'A' && c <= 'Z' || c >= '0' && c <= '9' || c > 0x9f
	return !isWord && !strings.ContainsRune(`#$*+-./:?@\_`, c)
}
