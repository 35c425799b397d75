package main

import (
	"fmt"
	"io/fs"
	"strings"

	"github.com/hyperdapr/dapr/pkg/resource/sidecaroption"
)

const selfHostedPage = "docs/reference/self-hosted.md"

// runFileFields adds the sidecar's new options to the row of the run file's fields that equal flags.
func runFileFields(root fs.FS) ([]byte, error) {
	const meaning = " | the same as the [flags of `dapr run`]"
	page, err := fs.ReadFile(root, selfHostedPage)
	if err != nil {
		return nil, err
	}
	before, after, found := strings.Cut(string(page), meaning)
	if !found {
		return nil, fmt.Errorf("%s has no row with the text %q", selfHostedPage, meaning)
	}
	row := before[strings.LastIndex(before, "\n")+1:]
	for _, o := range sidecaroption.In(sidecaroption.RunFile) {
		if field := code(sidecaroption.Field(o.Flag)); !strings.Contains(row, field) {
			before += ", " + field
		}
	}
	return []byte(before + meaning + after), nil
}
