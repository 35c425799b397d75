// Package envfile reads files with environment variables in the syntax of Docker Compose. Unlike Compose, it keeps a
// reference to a variable that is not set, because that is often a part of a password.
//
// An assignment is A=b, A = b, A: b or export A=b, and the last one wins. A alone takes the value from the environment.
// A comment begins at the start of a line or after a space. A quoted value can span lines. In single quotes only \' is
// an escape; in double quotes \n, \r, \t, \\ and \" are. Quotes within a value of one line stay, with a warning.
//
// References are $B, ${B}, ${B:-default}, ${B:+replacement} and ${B:?error}. Without the colon, an empty variable
// counts as set. $$ and \$ are a dollar sign.
package envfile

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
)

const (
	// maxSize limits the text of a file, and its values after all references are replaced, in bytes.
	maxSize = 1 << 20
	// maxDepth limits references within the defaults of references.
	maxDepth = 32
)

var errTooLarge = fmt.Errorf("the variables are larger than the limit of %d MiB: let the app read large values from files", maxSize>>20)

var errOnlyPartQuoted = errors.New("only the start of the value is in quotes")

// Problem is a mistake or a warning. Its message has no value, because that could be a secret.
type Problem struct {
	// Line counts from 1.
	Line    int
	Message string
}

func (p *Problem) Error() string { return fmt.Sprintf("line %d: %s", p.Line, p.Message) }

// Parse adds the variables in a decoded text to variables. A reference gets its value from environment, or else
// from variables. The error is a *Problem with the first mistake.
func Parse(text string, environment func(name string) (string, bool), variables map[string]string) (warnings []Problem, err error) {
	if len(text) > maxSize {
		return nil, &Problem{Line: 1, Message: errTooLarge.Error()}
	}
	p := &parser{environment: environment, variables: variables}
	for line := 1; text != ""; {
		p.warning = ""
		rest, err := p.statement(text)
		if err != nil {
			return warnings, &Problem{Line: line, Message: err.Error()}
		}
		if p.warning != "" {
			warnings = append(warnings, Problem{Line: line, Message: p.warning})
		}
		line += strings.Count(text[:len(text)-len(rest)], "\n")
		text = rest
	}
	return warnings, nil
}

type parser struct {
	environment func(string) (string, bool)
	variables   map[string]string
	inserted    int // bytes that references have inserted

	// These describe the current statement.
	name, warning string
	quoted        bool
}

var (
	assignment = regexp.MustCompile(`^[ \t]*(?:export[ \t]+)?([\pL\pN_.\[\]-]+)[ \t]*([=:]|#|$)`)
	comment    = regexp.MustCompile(`[ \t]#`)
	reference  = regexp.MustCompile(`^\$(?:([A-Za-z_]\w*)|\{([A-Za-z_]\w*)(\}|:?[-+?]))`)
)

func isBlank(line string) bool {
	line = strings.TrimSpace(line)
	return line == "" || line[0] == '#'
}

// statement reads a line, or several for a value in quotes, and returns the text after them.
func (p *parser) statement(text string) (rest string, err error) {
	line, rest, _ := strings.Cut(text, "\n")
	if isBlank(line) {
		return rest, nil
	}
	m := assignment.FindStringSubmatch(line)
	if m == nil {
		return "", errors.New("the line is not NAME=VALUE: correct it, or begin it with #")
	}
	p.name = m[1]
	if m[2] == "" || m[2] == "#" {
		if value, set := p.lookup(p.name); set {
			p.variables[p.name] = value
		} else {
			p.warning = "the line has only a name, which the environment does not have: set the variable, or write NAME=VALUE"
		}
		return rest, nil
	}
	value, quote := strings.Trim(comment.Split(line[len(m[0]):], 2)[0], " \t"), ""
	if start := strings.TrimLeft(text[len(m[0]):], " \t"); strings.HasPrefix(start, `"`) || strings.HasPrefix(start, "'") {
		quoted, after, err := p.unquote(start)
		switch {
		case errors.Is(err, errOnlyPartQuoted):
			p.warning = p.name + " has text after its closing quote, so the quotes are a part of the value: put the whole value in the other kind of quotes"
		case err != nil:
			return "", err
		default:
			value, quote, rest = quoted, start[:1], after
		}
	}
	if quote == "'" {
		p.variables[p.name] = strings.ReplaceAll(value, `\'`, "'")
		return rest, nil
	}
	p.quoted = quote != ""
	p.variables[p.name], _, err = p.expand(value, 0, true)
	return rest, err
}

// unquote returns what is between the quote at the start of text and its partner, and the lines after that.
func (p *parser) unquote(text string) (value, rest string, err error) {
	for i := 1; i < len(text); i++ {
		switch text[i] {
		case '\\':
			i++
		case text[0]:
			after, rest, _ := strings.Cut(text[i+1:], "\n")
			last := strings.LastIndexByte(after, text[0])
			switch {
			case isBlank(after):
				return text[1:i], rest, nil
			case strings.Contains(text[:i], "\n"): // more likely, the quote begins the value of another variable
				return "", "", fmt.Errorf(`%s has text after its closing quote: write \%c for a quote within the value`, p.name, text[0])
			case last < 0 || !isBlank(after[last+1:]):
				return "", "", errOnlyPartQuoted
			}
			p.warning = fmt.Sprintf(`%s has quotes within its quotes, which are a part of the value: write \%c for them`, p.name, text[0])
			return text[1 : i+1+last], rest, nil
		}
	}
	return "", "", fmt.Errorf(`%s has no closing quote: add %c, with no \ before it`, p.name, text[0])
}

func (p *parser) lookup(name string) (string, bool) {
	if value, set := p.environment(name); set {
		return value, true
	}
	value, set := p.variables[name]
	return value, set
}

var escapes = map[string]string{`\n`: "\n", `\r`: "\r", `\t`: "\t", `\\`: `\`, `\"`: `"`}

// expand replaces escapes and references. Within a reference, where depth is above 0, it stops after the closing
// brace. If used is false, the result is dropped, so a missing variable does not matter.
func (p *parser) expand(text string, depth int, used bool) (value, rest string, err error) {
	if depth > maxDepth {
		return "", "", fmt.Errorf("%s nests more than %d references: use several variables", p.name, maxDepth)
	}
	var b strings.Builder
	for braces := 0; text != ""; {
		two := text[:min(2, len(text))]
		part, rest := text[:1], text[1:]
		switch {
		case two == "$$" || two == `\$`:
			part, rest = "$", text[2:]
		case p.quoted && escapes[two] != "":
			part, rest = escapes[two], text[2:]
		case part == "$":
			if part, rest, err = p.replace(text, depth, used); err != nil {
				return "", "", err
			}
		case part == "{":
			braces++
		case part == "}" && braces > 0:
			braces--
		case part == "}" && depth > 0:
			return b.String(), rest, nil
		}
		b.WriteString(part)
		text = rest
	}
	if depth > 0 {
		return "", "", fmt.Errorf("%s has a ${ without its }: add it, or put the value in single quotes", p.name)
	}
	return b.String(), "", nil
}

// replace returns the value of the reference at the start of text, and the text after it.
func (p *parser) replace(text string, depth int, used bool) (value, rest string, err error) {
	m := reference.FindStringSubmatch(text)
	if m == nil {
		if used && strings.HasPrefix(text, "${") {
			p.keep()
		}
		return "$", text[1:], nil
	}
	name, operator, rest := m[1]+m[2], m[3], text[len(m[0]):]
	value, set := p.lookup(name)
	if p.inserted += len(value); p.inserted > maxSize {
		return "", "", errTooLarge
	}
	if operator == "" || operator == "}" {
		if used && !set {
			p.keep()
			value = m[0]
		}
		return value, rest, nil
	}
	operator, notEmpty := strings.CutPrefix(operator, ":")
	set = set && (value != "" || !notEmpty)
	needsWord := set == (operator == "+")
	word, rest, err := p.expand(rest, depth+1, used && needsWord && operator != "?")
	switch {
	case err != nil || !used || !needsWord:
		return value, rest, err
	case operator == "?":
		return "", "", errors.New(strings.TrimSuffix(fmt.Sprintf("%s needs a value in the variable %s: %s", p.name, name, word), ": "))
	}
	return word, rest, nil
}

func (p *parser) keep() {
	p.warning = p.name + " has a $ that names no variable, so it stays as typed: put the value in single quotes, or set the variable"
}
