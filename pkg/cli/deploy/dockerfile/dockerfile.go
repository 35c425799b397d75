// Package dockerfile reads what a deployment must know of a Dockerfile and its ignore files, and writes a Dockerfile for
// an app that has none. The engine remains the judge of a file's syntax.
package dockerfile

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
)

// Stage is what a Dockerfile says about the image of one stage. Variables that only a build can tell stay as "$NAME".
type Stage struct {
	// Base is the image with which the stage begins, also through earlier stages.
	Base string
	// User is that of the last USER, or "".
	User string
	// WorkDir is absolute, or "" if it depends on the base.
	WorkDir string
	// Sources are the clean paths and patterns that the stage and those before it read from the context.
	Sources []string
	// Exposed has the TCP ports of each EXPOSE.
	Exposed []int

	name            string
	entrypoint, cmd []string
	copies          []copied
	variables       map[string]string
}

// copied is a source of the context with its absolute target.
type copied struct{ source, target string }

// HasCommand reports whether the Dockerfile gives the image an ENTRYPOINT or a CMD.
func (s *Stage) HasCommand() bool { return isCommand(s.entrypoint) || isCommand(s.cmd) }

// StartsSidecar reports whether the image's command is one of Dapr's, such as "dapr run", in place of the app's.
func (s *Stage) StartsSidecar() bool { return daprCommand.MatchString(s.commandLine()) }

var daprCommand = regexp.MustCompile(`[\s/](dapr run|daprd)\s`)

// commandLine has a space before and after each word.
func (s *Stage) commandLine() string {
	return " " + strings.Join(slices.Concat(s.entrypoint, s.cmd), " ") + " "
}

func isCommand(words []string) bool { return len(words) > 0 && words[0] != "" }

// Variable returns the value that the stage gives to a variable, or "".
func (s *Stage) Variable(name string) string { return s.variables[name] }

// PlaceOf returns where the image has a directory of the context, or "" if no COPY brings all of it.
func (s *Stage) PlaceOf(dir string) string {
	for _, c := range slices.Backward(s.copies) {
		if below, isInside := cutDir(dir, c.source); isInside {
			return path.Join(c.target, below)
		}
	}
	return ""
}

// Reads reports whether the build reads a directory of the context, or something in it.
func (s *Stage) Reads(dir string) bool {
	return slices.ContainsFunc(s.Sources, func(source string) bool {
		_, hasAll := cutDir(dir, source)
		_, hasPart := cutDir(source, dir)
		return hasAll || hasPart || strings.Contains(source, "$")
	})
}

// cutDir returns a clean, relative path without the directory that has it.
func cutDir(name, dir string) (below string, isInside bool) {
	if dir == "." {
		return name, true
	}
	return strings.CutPrefix(name+"/", dir+"/")
}

// Parse returns the stage with the name target, or the last one for "". args are the arguments of the build.
func Parse(text, target string, args map[string]string) (*Stage, error) {
	global := &Stage{variables: map[string]string{}}
	current := global
	var stages []*Stage
	for _, in := range instructions(text) {
		if in.keyword != "FROM" {
			current.apply(in, global.variables, args)
			continue
		}
		if target != "" && strings.EqualFold(current.name, target) {
			break
		}
		current = begin(global.expandAll(in.words), stages)
		stages = append(stages, current)
	}
	if current == global {
		return nil, errors.New("it has no FROM")
	}
	if target != "" && !strings.EqualFold(current.name, target) {
		return nil, fmt.Errorf("it has no stage %q: name one as in \"FROM IMAGE AS %[1]s\", or choose another target", target)
	}
	return current, nil
}

// begin returns the stage of "FROM IMAGE [AS NAME]".
func begin(words []string, earlier []*Stage) *Stage {
	words = append(words, "", "", "")
	s := Stage{Base: words[0], variables: map[string]string{}}
	var sources []string
	for _, parent := range earlier {
		sources = slices.Clone(parent.Sources)
		if parent.name != "" && strings.EqualFold(parent.name, words[0]) {
			s = *parent
			s.copies = slices.Clone(parent.copies)
			s.Exposed = slices.Clone(parent.Exposed)
			s.variables = maps.Clone(parent.variables)
		}
	}
	s.name = words[2]
	s.Sources = sources
	return &s
}

func (s *Stage) apply(in instruction, global, args map[string]string) {
	words := s.expandAll(in.words)
	switch in.keyword {
	case "ARG":
		for _, word := range words {
			name, value, _ := strings.Cut(word, "=")
			s.variables[name] = cmp.Or(args[name], value, global[name])
		}
	case "ENV":
		s.setVariables(words)
	case "USER":
		s.User = strings.Join(words, " ")
	case "WORKDIR":
		s.WorkDir = s.absolute(strings.Join(words, " "))
	case "ENTRYPOINT":
		s.entrypoint = words
	case "CMD":
		s.cmd = words
	case "EXPOSE":
		s.expose(words)
	case "COPY", "ADD":
		if !in.hasFlag("--from=") && len(words) > 1 {
			s.addCopy(words[:len(words)-1], words[len(words)-1])
		}
	}
}

func (s *Stage) setVariables(words []string) {
	if len(words) > 1 && !strings.Contains(words[0], "=") {
		s.variables[words[0]] = strings.Join(words[1:], " ")
		return
	}
	for _, word := range words {
		name, value, _ := strings.Cut(word, "=")
		s.variables[name] = value
	}
}

func (s *Stage) addCopy(sources []string, target string) {
	target = s.absolute(target)
	for _, source := range sources {
		isRemote := strings.Contains(source, "://") || strings.HasPrefix(source, "git@")
		if isRemote || strings.HasPrefix(source, "<<") {
			continue
		}
		// A build cannot leave its context, so "../a" and "/a" both mean "a".
		source = cmp.Or(path.Clean("/" + source)[1:], ".")
		s.Sources = append(s.Sources, source)
		if target != "" {
			s.copies = append(s.copies, copied{source, target})
		}
	}
}

// absolute returns a path of the image, or "" if only a build could tell it.
func (s *Stage) absolute(name string) string {
	switch {
	case strings.Contains(name, "$"):
		return ""
	case path.IsAbs(name):
		return path.Clean(name)
	case s.WorkDir == "":
		return ""
	}
	return path.Join(s.WorkDir, name)
}

func (s *Stage) expandAll(words []string) (expanded []string) {
	for _, word := range words {
		expanded = append(expanded, os.Expand(word, func(expression string) string {
			name, otherwise, _ := strings.Cut(expression, ":-")
			return cmp.Or(s.variables[name], otherwise, "$"+name)
		}))
	}
	return expanded
}
