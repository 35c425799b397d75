//go:build linux

package released

import (
	"regexp"
	"slices"
	"strings"
)

// eachLine calls visit with each line of a generated page in docs, and the heading of its section.
func (m *machine) eachLine(page string, visit func(section, line string)) {
	section := ""
	for line := range strings.Lines(m.referencePage(page)) {
		if heading, ok := strings.CutPrefix(line, "## "); ok {
			section = strings.TrimSpace(heading)
		}
		visit(section, line)
	}
}

// namesIn returns the names in backticks in a column of a table's row, counted from 1. Other lines have none.
func namesIn(line string, column int) (names []string) {
	cells := strings.Split(line, "|")
	if !strings.HasPrefix(line, "| `") || column >= len(cells) {
		return nil
	}
	for _, match := range quoted.FindAllStringSubmatch(cells[column], -1) {
		names = append(names, match[1])
	}
	return names
}

// sharedFlag matches the link from a command to a flag that the page describes once for several commands.
var sharedFlag = regexp.MustCompile("\\[`(--[a-z-]+)`\\]\\(#([a-z-]+)\\)")

// flagVariables lists the environment variables that set the flags of each command.
func flagVariables(m *machine) (all []string) {
	type flagInGroup struct{ name, anchor string }
	shared, anchor := make(map[flagInGroup][]string), ""
	variablesIn := func(row string) []string {
		if strings.Contains(row, "`† |") {
			return nil
		}
		name := strings.TrimPrefix(namesIn(row, 1)[0], "--")
		return []string{"DAPR_" + strings.ToUpper(strings.ReplaceAll(name, "-", "_"))}
	}
	add := func(command, flag string, variables []string) {
		for _, variable := range variables {
			all = append(all, command+" "+flag+": "+variable)
		}
	}
	m.eachLine("cli", func(section, line string) {
		isFlag := strings.HasPrefix(line, "| `--")
		switch group, isGroup := strings.CutPrefix(line, "### "); {
		case isGroup:
			anchor = strings.ReplaceAll(strings.ToLower(strings.TrimSpace(group)), " ", "-")
		case isFlag && section == "Shared flags":
			shared[flagInGroup{namesIn(line, 1)[0], anchor}] = variablesIn(line)
		case isFlag && section != "Common forms":
			add(section, namesIn(line, 1)[0], variablesIn(line))
			shared[flagInGroup{namesIn(line, 1)[0], strings.ReplaceAll(section, " ", "-")}] = variablesIn(line)
		case strings.HasPrefix(line, "Shared flags: "):
			for _, link := range sharedFlag.FindAllStringSubmatch(line, -1) {
				add(section, link[1], shared[flagInGroup{link[1], link[2]}])
			}
		}
	})
	return all
}

// errorCodes lists the codes in the errors of the sidecar's APIs.
func errorCodes(m *machine) (all []string) {
	m.eachLine("errors", func(_, line string) { all = append(all, namesIn(line, 1)...) })
	return all
}

var linkText = regexp.MustCompile(`\[([^]]+)\]\(#`)

// componentSettings lists the names in spec.metadata, by the type of component or the group of types that shares them.
func componentSettings(m *machine) (all []string) {
	names, groups := make(map[string][]string), make(map[string][]string)
	shared, group := make(map[string][]string), ""
	m.eachLine("settings", func(section, line string) {
		if title, isGroup := strings.CutPrefix(line, "### "); isGroup {
			group = strings.TrimSpace(title)
		}
		shared[group] = append(shared[group], namesIn(line, 1)...)
		names[section] = append(names[section], namesIn(line, 1)...)
		if strings.HasPrefix(line, "Shared settings: ") {
			for _, link := range linkText.FindAllStringSubmatch(line, -1) {
				groups[section] = append(groups[section], link[1])
			}
		}
	})
	for section := range names {
		if !strings.Contains(section, ".") { // It is no type.
			continue
		}
		sources := []string{section}
		if *record == "" { // a setting may move from a type to one of its groups
			sources = append(sources, groups[section]...)
		}
		for _, from := range sources {
			for _, name := range slices.Concat(names[from], shared[from]) {
				all = append(all, section+": "+name)
			}
		}
	}
	return all
}
