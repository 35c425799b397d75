// Command gen writes the generated pages in docs/reference: cli.md from the commands, daprd.md
// from the flags of the sidecar, annotations.md from the table in pkg/resource/inject,
// resources.md from the types in pkg/resource, the tables in components.md and settings.md from pkg/resource/catalog,
// chart-values.md from embed/chart, errors.md from the error codes in pkg, and docs/session.svg from session.txt.
// It also writes the table of extensions in docs/guide/migration.md from pkg/resource/catalog, and adds the fields of
// pkg/resource/sidecaroption to self-hosted.md:
//
//	go run ./docs/gen
package main

import (
	"bytes"
	"fmt"
	"io/fs"
	"os"
	"strings"

	"github.com/hyperdapr/dapr/pkg/system/atomicfile"
)

func main() {
	if err := write(); err != nil {
		fmt.Fprintln(os.Stderr, "gen:", err)
		os.Exit(1)
	}
}

func write() error {
	all, err := pages(os.DirFS("."))
	if err != nil {
		return err
	}
	for path, text := range all {
		if err := atomicfile.WriteFile(path, text, 0o644); err != nil {
			return err
		}
	}
	return nil
}

// pages returns all generated pages by path.
func pages(root fs.FS) (map[string][]byte, error) {
	resources, err := resources(root)
	if err != nil {
		return nil, err
	}
	daprd, err := daprd()
	if err != nil {
		return nil, err
	}
	session, err := picture(root)
	if err != nil {
		return nil, err
	}
	components, err := components(root)
	if err != nil {
		return nil, err
	}
	settings, err := settings(root)
	if err != nil {
		return nil, err
	}
	migration, err := migration(root)
	if err != nil {
		return nil, err
	}
	selfHosted, err := runFileFields(root)
	if err != nil {
		return nil, err
	}
	values, err := chartValues(root)
	if err != nil {
		return nil, err
	}
	codes, err := errorCodes(root)
	if err != nil {
		return nil, err
	}
	commands, err := cli()
	if err != nil {
		return nil, err
	}
	return map[string][]byte{
		cliPage: commands, componentsPage: components, annotationsPage: annotations(), resourcesPage: resources, daprdPage: daprd, sessionPicture: session,
		settingsPage: settings, chartPage: values, errorsPage: codes, migrationPage: migration, selfHostedPage: selfHosted,
	}, nil
}

// code formats a value as code. An empty value stays empty.
func code(s string) string {
	if s == "" || s == "[]" {
		return ""
	}
	return "`" + escape(s) + "`"
}

func escape(s string) string { return strings.ReplaceAll(s, "|", `\|`) }

// trimEnd removes empty lines at the end.
func trimEnd(b *bytes.Buffer) {
	b.Truncate(len(bytes.TrimRight(b.Bytes(), "\n")))
	b.WriteByte('\n')
}
