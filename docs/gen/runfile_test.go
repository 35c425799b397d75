package main

import (
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"
)

func TestTheRowOfTheRunFileGetsMissingFields(t *testing.T) {
	const page = "`maxBodySize`\n| `logLevel` | the same as the [flags of `dapr run`](cli.md) |\n"
	got, err := runFileFields(fstest.MapFS{selfHostedPage: {Data: []byte(page)}})
	require.NoError(t, err)
	require.Regexp(t, "\n\\| `logLevel`, .*`maxBodySize`.* \\| the same as", string(got))

	_, err = runFileFields(fstest.MapFS{selfHostedPage: {}})
	require.ErrorContains(t, err, "has no row")
}
