package main

import (
	"bytes"
	"fmt"
	"io/fs"
	"slices"
	"strings"

	"github.com/hyperdapr/dapr/pkg/resource/catalog"
)

const migrationPage = "docs/guide/migration.md"

// migration writes the table of extensions, and keeps the text around it.
func migration(root fs.FS) ([]byte, error) {
	page, err := fs.ReadFile(root, migrationPage)
	if err != nil {
		return nil, err
	}
	if !table.Match(page) {
		return nil, fmt.Errorf("%s has no table: add the line <!-- table: extensions --> and the line <!-- end -->", migrationPage)
	}
	var b bytes.Buffer
	b.WriteString("\n| feature | behavior in Dapr | replacement |\n|---|---|---|\n")
	for _, e := range catalog.Extensions() {
		remedy := "None is needed"
		if e.Remedy != "" {
			remedy = strings.ToUpper(e.Remedy[:1]) + e.Remedy[1:]
		}
		link := strings.TrimPrefix("../"+e.Link, "../guide/") // The table is in a guide.
		fmt.Fprintf(&b, "| [%s](%s): `%s` | %s | %s |\n", e.Feature, link, strings.Join(shortNames(e), "`, `"), e.InDapr, remedy)
	}
	b.WriteString("\n")
	return table.ReplaceAllFunc(page, func(old []byte) []byte {
		parts := table.FindSubmatch(old)
		return slices.Concat(parts[1], b.Bytes(), parts[3])
	}), nil
}

// shortNames returns the names of an extension, those of fields without their paths.
func shortNames(e catalog.Extension) (names []string) {
	for _, name := range e.Names {
		if e.Place == catalog.InField {
			name = name[strings.LastIndex(name, ".")+1:]
		}
		if !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	return names
}
