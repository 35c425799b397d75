package secrettext

import (
	"iter"
	"regexp"
	"slices"
	"strings"
	"sync"
)

const (
	// separators are the characters at which parsers of URLs and connection strings split, and those that
	// messages put around a value.
	separators = " \t\r\n@:/?#;,&=%'\"`\\(){}[]<>"
	// runLength is the size of the shortest run of a password that is hidden wherever it begins and ends, in bytes.
	// Shorter ones can be words such as "password".
	runLength = 12
	// maxPassword is how much of a password is divided into parts, in bytes.
	maxPassword = 16 << 10
)

// parts finds what is left of passwords that a driver has split or truncated. The zero value finds nothing.
type parts struct {
	passwords []string        // between the ":" and the "@" that a URL has around them
	words     map[string]bool // in lower case, because a part may be taken for a host
	runs      map[string]bool
}

var armour = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`-----[A-Z +%0-9]+-----`) })

func (p *parts) add(spellings []string) {
	if p.words == nil {
		p.words, p.runs = make(map[string]bool), make(map[string]bool)
	}
	for _, password := range spellings {
		password = armour().ReplaceAllString(password[:min(len(password), maxPassword)], "") // errors name the types of PEM blocks
		for i := 0; i+runLength <= len(password); i++ {
			if run := password[i : i+runLength]; run == strings.TrimSpace(run) { // a space beside a part belongs to the message
				p.runs[run] = true
			}
		}
		if !strings.ContainsAny(password, separators) {
			continue
		}
		p.passwords = append(p.passwords, ":"+password+"@")
		for from, to := range words(password) {
			p.words[strings.ToLower(password[from:to])] = true
		}
	}
}

// find calls hide with the start and the end of each part in the text.
func (p *parts) find(text string, hide func(from, to int)) {
	for i := 0; len(p.runs) > 0 && i+runLength <= len(text); i++ {
		if p.runs[text[i:i+runLength]] {
			hide(i, i+runLength)
		}
	}
	if len(p.passwords) == 0 {
		return
	}
	previous := -1 // the start of the word before, if that is a part
	for from, to := range words(text) {
		switch {
		case !p.words[strings.ToLower(text[from:to])]:
			previous = -1
			continue
		case previous >= 0 && p.has(text[previous:to]):
			hide(previous, to)
		case to-from >= minLength, p.continues(text, from, to):
			hide(from, to)
		}
		previous = from
	}
	// Package net/url quotes three bytes of a password with a percent sign.
	if _, rest, found := strings.Cut(text, `invalid URL escape "`); found {
		escape, _, _ := strings.Cut(rest, `"`)
		if from := len(text) - len(rest); p.has(escape) {
			hide(from, from+len(escape))
		}
	}
}

func (p *parts) has(text string) bool {
	return slices.ContainsFunc(p.passwords, func(password string) bool { return strings.Contains(password, text) })
}

// continues reports whether a word has the same punctuation beside it as in a password. That tells a very short
// part from a word of the message.
func (p *parts) continues(text string, from, to int) bool {
	before := from > 0 && text[from-1] != ' ' && p.has(text[from-1:to])
	after := to < len(text) && text[to] != ' ' && p.has(text[from:to+1])
	return before || after
}

// words yields the start and the end of what is between separators, without a full stop at its end.
func words(text string) iter.Seq2[int, int] {
	return func(yield func(from, to int) bool) {
		for from := 0; from < len(text); {
			size := strings.IndexAny(text[from:], separators)
			if size < 0 {
				size = len(text) - from
			}
			word := strings.TrimRight(text[from:from+size], ".")
			if word != "" && !yield(from, from+len(word)) {
				return
			}
			from += size + 1
		}
	}
}

// syntax has the patterns of passwordsIn.
type syntax struct{ nextURL, inURL, portAndPath, inDSN, inPairs *regexp.Regexp }

var connectionStrings = sync.OnceValue(func() syntax {
	const (
		name     = `(?i)` + NameInText + `\s*=\s*`
		nextPair = `;\s*\w[\w ]*=|[&,\s]\s*\w+\s*=|;?\s*$`
	)
	return syntax{
		nextURL:     regexp.MustCompile(`[,;\s]\s*\w+://`),
		inURL:       regexp.MustCompile(`(?s)://[^/:\[]*:(.+)@`),
		portAndPath: regexp.MustCompile(`^(?i:https?)://[^/:]*:\d+[/?]|://[^/:]*:\d+/[^@]*\?`),
		inDSN:       regexp.MustCompile(`^[^\s:/=]*:(.+)@(?:\w+\(|[\w.:-]*/)`),
		inPairs:     regexp.MustCompile(name + `(?:'((?:[^'\\]|\\.|'')*)'|"((?:[^"]|"")*)"|\{((?:[^}]|\}\})*)\}|(.*?))(` + nextPair + `)`),
	}
})

// passwordsIn returns the passwords in a connection string or a list of URLs as the user has meant them, also if
// they lack the quotes or escapes that the driver demands.
func passwordsIn(value string) (found []string) {
	s := connectionStrings()
	for rest := value; ; {
		at := s.inPairs.FindStringSubmatchIndex(rest)
		if at == nil {
			break
		}
		group := 2 + slices.IndexFunc(at[2:], func(i int) bool { return i >= 0 }) // only one form of the value is set
		found = append(found, rest[at[group]:at[group+1]])
		rest = rest[at[len(at)-2]:] // the name of the next pair may be that of a password too
	}
	if !strings.Contains(value, "://") {
		if match := s.inDSN.FindStringSubmatch(value); match != nil {
			found = append(found, match[1])
		}
		return found
	}
	for i, address := range s.nextURL.Split(value, -1) {
		if i > 0 {
			address = "://" + address
		}
		if match := s.inURL.FindStringSubmatch(address); match != nil && !s.portAndPath.MatchString(address) {
			found = append(found, match[1])
		}
	}
	return found
}
