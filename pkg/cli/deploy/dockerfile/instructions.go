package dockerfile

import (
	"encoding/json"
	"regexp"
	"slices"
	"strings"
)

// instruction is one of a Dockerfile, with its keyword in upper case, and its words without their quotes.
type instruction struct {
	keyword      string
	flags, words []string
}

func (in instruction) hasFlag(prefix string) bool {
	return slices.ContainsFunc(in.flags, func(flag string) bool { return strings.HasPrefix(flag, prefix) })
}

var (
	backtickDirective = regexp.MustCompile("(?i)\\A(#.*=.*\n)*#\\s*escape\\s*=\\s*`")
	// instructionParts are the keyword, the flags and the rest.
	instructionParts = regexp.MustCompile(`^(\S*)\s*((?:--\S+\s+)*)(.*)$`)
	hereDocument     = regexp.MustCompile(`(?:^|\s)<<-?["']?([A-Za-z_]\w*)`)
	quotedWord       = regexp.MustCompile(`(?:"[^"]*"|'[^']*'|\S)+`)
	withoutQuotes    = strings.NewReplacer(`"`, "", "'", "")
)

// instructions joins the continued lines of a text, and leaves out its comments and here-documents.
func instructions(text string) (all []instruction) {
	escape := `\`
	if backtickDirective.MatchString(text) {
		escape = "`"
	}
	var joined strings.Builder
	// ends has the last lines of the here-documents that are open.
	var ends []string
	for line := range strings.Lines(text) {
		content := strings.TrimSpace(line)
		if len(ends) > 0 {
			if content == ends[0] {
				ends = ends[1:]
			}
			continue
		}
		if content == "" || strings.HasPrefix(content, "#") {
			continue
		}
		part, isContinued := strings.CutSuffix(strings.TrimRight(line, " \t\n"), escape)
		joined.WriteString(part)
		if isContinued {
			continue
		}
		all = append(all, split(strings.TrimSpace(joined.String())))
		for _, match := range hereDocument.FindAllStringSubmatch(joined.String(), -1) {
			ends = append(ends, match[1])
		}
		joined.Reset()
	}
	if joined.Len() > 0 {
		all = append(all, split(strings.TrimSpace(joined.String())))
	}
	return all
}

func split(line string) instruction {
	parts := instructionParts.FindStringSubmatch(line)
	in := instruction{keyword: strings.ToUpper(parts[1]), flags: strings.Fields(parts[2])}
	if json.Unmarshal([]byte(parts[3]), &in.words) == nil {
		return in
	}
	in.words = nil
	for _, word := range quotedWord.FindAllString(parts[3], -1) {
		in.words = append(in.words, withoutQuotes.Replace(word))
	}
	return in
}
