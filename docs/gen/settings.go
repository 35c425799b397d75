package main

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"

	"github.com/hyperdapr/dapr/pkg/resource/catalog"
)

const (
	settingsPage = "docs/reference/settings.md"
	// settingsSources have sections. A section begins with "# TYPE TYPE", or with "# Title: TYPE TYPE" if the
	// page shows it once and links to it. A type can have a * for any text. Each further line is
	// "name | default | meaning".
	settingsSources = "docs/gen/settings/*.txt"
)

const settingsIntro = `<!-- Written by "make docs" from pkg/resource/catalog and docs/gen/settings: change those. -->

# Settings of components

These are the settings that each [type of component](components.md) takes in ` + "`spec.metadata`" + `. Spell them as shown: underscores count, and for a few settings so does the case. A duration
is a number with a unit, such as ` + "`500ms` or `2m`" + `, unless the name has the unit. Take passwords and keys
from a [secret store](../guide/secrets.md).

A setting that has no effect is marked as such. The sidecar and ` + "`dapr lint`" + ` warn if you use it.
`

type settingRow struct{ name, byDefault, meaning string }

type settingsSection struct {
	title string // empty unless several types link to the section
	types []string
	rows  []settingRow
}

func (s settingsSection) appliesTo(c catalog.Component) bool {
	return slices.ContainsFunc(s.types, c.Matches)
}

// settings writes the reference. It fails if a setting has no description, or a description no setting.
func settings(root fs.FS) ([]byte, error) {
	sections, err := readSettings(root)
	if err != nil {
		return nil, err
	}
	var mistakes []error
	b := bytes.NewBufferString(settingsIntro)
	explained := make(map[settingRow]string)
	for _, c := range typesWithAllVersions() {
		mistakes = append(mistakes, writeType(b, c, sections, explained))
	}
	b.WriteString("\n## Shared settings\n")
	for _, s := range sections {
		mistakes = append(mistakes, checkSection(s))
		if s.title != "" {
			fmt.Fprintf(b, "\n### %s\n", s.title)
			writeSettings(b, s.rows)
		}
	}
	return b.Bytes(), errors.Join(mistakes...)
}

// typesWithAllVersions has one entry for each type that is not an alias, with the settings of all its versions.
func typesWithAllVersions() []catalog.Component {
	var types []catalog.Component
	for _, c := range catalog.All() {
		if catalog.Canonical(c.Type) != c.Type {
			continue
		}
		if last := len(types) - 1; last >= 0 && types[last].Type == c.Type {
			types[last].Settings = slices.Concat(types[last].Settings, c.Settings)
			continue
		}
		types = append(types, c)
	}
	return types
}

// writeType writes the section of a type. explained has the anchor of the first type with each setting that has no effect.
func writeType(b *bytes.Buffer, c catalog.Component, sections []settingsSection, explained map[settingRow]string) error {
	var own, described []settingRow
	var links []string
	for _, s := range sections {
		if !s.appliesTo(c) {
			continue
		}
		described = append(described, s.rows...)
		if s.title == "" {
			own = append(own, s.rows...)
		} else {
			links = append(links, fmt.Sprintf("[%s](#%s)", s.title, strings.ToLower(strings.ReplaceAll(s.title, " ", "-"))))
		}
	}
	for _, n := range c.WithoutEffect() {
		row := settingRow{name: n.Setting, meaning: "no effect: " + n.Instead}
		if n.Remedy != "" {
			row.meaning = "refused, because " + n.Instead
		} else if first := explained[row]; first != "" {
			row.meaning = "[no effect](#" + first + ")"
		} else {
			explained[row] = strings.ReplaceAll(c.Type, ".", "")
		}
		own = append(own, row)
		described = append(described, row)
	}

	fmt.Fprintf(b, "\n## %s\n", c.Type)
	if len(c.Required) > 0 {
		fmt.Fprintf(b, "\nRequired: `%s`.\n", strings.Join(c.Required, "`, `"))
	}
	if len(own) > 0 {
		writeSettings(b, own)
	}
	if len(links) > 0 {
		fmt.Fprintf(b, "\nShared settings: %s.\n", strings.Join(links, ", "))
	}
	if len(described) == 0 {
		b.WriteString("\nThis type has no settings.\n")
	}

	missing := slices.DeleteFunc(slices.Clone(c.Settings), func(name string) bool {
		return slices.ContainsFunc(described, func(row settingRow) bool { return row.describes(name) })
	})
	if len(missing) > 0 {
		return fmt.Errorf("%s: describe %s in %s", c.Type, strings.Join(missing, ", "), settingsSources)
	}
	return nil
}

// names returns the name and its aliases.
func (r settingRow) names() []string { return strings.Split(r.name, ", ") }

func (r settingRow) describes(setting string) bool {
	plain := strings.NewReplacer("_", "")
	return slices.ContainsFunc(r.names(), func(name string) bool { return strings.EqualFold(plain.Replace(name), plain.Replace(setting)) })
}

// checkSection reports the rows that none of the section's types reads.
func checkSection(s settingsSection) error {
	var mistakes []error
	for _, row := range s.rows {
		reads := func(c catalog.Component) bool {
			acceptsAll := len(c.Settings) == 0
			return s.appliesTo(c) && (acceptsAll || c.Reads(row.names()[0]))
		}
		if !slices.ContainsFunc(catalog.All(), reads) {
			mistakes = append(mistakes, fmt.Errorf("%s: %s is no setting of %s", settingsSources, row.name, strings.Join(s.types, " or ")))
		}
	}
	return errors.Join(mistakes...)
}

func writeSettings(b *bytes.Buffer, rows []settingRow) {
	b.WriteString("\n| setting | default | meaning |\n|---|---|---|\n")
	for _, row := range rows {
		fmt.Fprintf(b, "| `%s` | %s | %s |\n", strings.Join(row.names(), "`, `"), row.byDefault, strings.ReplaceAll(row.meaning, "|", `\|`))
	}
}

func readSettings(root fs.FS) ([]settingsSection, error) {
	files, err := fs.Glob(root, settingsSources)
	if err != nil {
		return nil, err
	}
	var sections []settingsSection
	for _, file := range files {
		text, err := fs.ReadFile(root, file)
		if err != nil {
			return nil, err
		}
		for i, line := range strings.Split(string(text), "\n") {
			cells := strings.SplitN(line, "|", 3)
			switch {
			case strings.TrimSpace(line) == "":
			case strings.HasPrefix(line, "# "):
				title, types, shared := strings.Cut(line[2:], ": ")
				if !shared {
					types = title
					title = ""
				}
				sections = append(sections, settingsSection{title: title, types: strings.Fields(types)})
			case len(cells) == 3 && len(sections) > 0:
				last := &sections[len(sections)-1]
				last.rows = append(last.rows, settingRow{strings.TrimSpace(cells[0]), strings.TrimSpace(cells[1]), strings.TrimSpace(cells[2])})
			default:
				return nil, fmt.Errorf(`%s:%d: write "# TYPE", or "name | default | meaning" below such a line`, file, i+1)
			}
		}
	}
	return sections, nil
}
