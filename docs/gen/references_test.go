package main

import (
	"io/fs"
	"regexp"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func filesOf(texts map[string]string) fs.FS {
	files := make(fstest.MapFS)
	for name, text := range texts {
		files[name] = &fstest.MapFile{Data: []byte(text)}
	}
	return files
}

func TestChartValues(t *testing.T) {
	files := map[string]string{
		chartDir + "/values.schema.json": `{
			"definitions": {"mode": {"enum": ["a", "b"]}},
			"properties": {
				"old": {"type": "object", "$comment": "No effect: gone."},
				"sub": {"properties": {
					"global": {"type": "object"},
					"backup": {"properties": {"mode": {"$ref": "#/definitions/mode"}, "keep": {"type": ["string", "integer"]}}},
					"probe": {"properties": {"period": {}, "delay": {}}}}}}}`,
		chartDir + "/values.yaml": "# About the file.\nglobal:\n  # Is <name> | *,\n  # or empty.\n  image: \"\"\n",
		chartDir + "/charts/sub/values.yaml": `# Backups.
backup:
  mode: a
  # The days.
  days:
    - {name: monday}
# A group.
group:
  # No effect: old.
  workers: 3
probe: {period: 1} # A probe.
`,
	}
	page, err := chartValues(filesOf(files))
	require.NoError(t, err)
	assert.Equal(t, []string{
		"| `global.image` | `\"\"` |  | Is \\<name> \\| \\*, or empty. |",
		"| `sub.backup.mode` | `a` | `a`, `b` | Backups. |",
		"| `sub.backup.days` | `[{name: monday}]` |  | The days. |",
		"| `sub.backup.keep` |  | string or integer | Backups. |",
		"| `sub.group` | | | A group. |",
		"| `sub.group.workers` | `3` |  | **No effect**: old. |",
		"| `sub.probe` | `{period: 1}` | the keys `delay`, `period` | A probe. |",
		"| `old` |  | map | **No effect**: gone. |",
	}, rowsOf(page))

	files[chartDir+"/values.yaml"] += "  silent: true\n"
	_, err = chartValues(filesOf(files))
	assert.ErrorContains(t, err, "global.silent has no meaning")
}

func rowsOf(page []byte) []string {
	return regexp.MustCompile("(?m)^\\| `.*$").FindAllString(string(page), -1)
}

func TestErrorCodes(t *testing.T) {
	files := map[string]string{
		"pkg/api/api.go": `package api
			const CodeGone = "ERR_GONE"`,
		"pkg/shop/errors.go": `package shop
			import "example.com/pkg/apierror"
			const codeOdd = "ODD"
			var buying = operation{"ERR_BUY"}
			func errInvalid(code string) error { return apierror.New(code, http.StatusBadRequest, codes.InvalidArgument, "") }
			func b() { apierror.New(codeOdd, http.StatusConflict, codes.Aborted, "") }
			func c() { apierror.New(api.CodeGone, http.StatusNotFound, codes.NotFound, "") }`,
		"pkg/shop/shop.go": `package shop
			import "example.com/pkg/apierror"
			func a() { env("DAPR_HTTP_PORT"); errInvalid(codeOdd).WithReason("DAPR_ODD") }`,
		"pkg/shop/shop_test.go": `package shop; const c = "ERR_OF_A_TEST"`,
	}
	const odd, gone, buy = "ODD | | DAPR_ODD | Odd.\n", "ERR_GONE | | | Gone.\n", "ERR_BUY | 500 Internal | | Not bought.\n"
	files[errorsSource] = "# Shop\n" + odd + gone + buy
	page, err := errorCodes(filesOf(files))
	require.NoError(t, err)
	assert.Equal(t, []string{
		"| `ODD` | 400 InvalidArgument, 409 Aborted | Odd. Reason: `DAPR_ODD`. |",
		"| `ERR_GONE` | 404 NotFound | Gone. |",
		"| `ERR_BUY` | 500 Internal | Not bought. |",
	}, rowsOf(page))

	for text, want := range map[string]string{
		gone + buy:                               "pkg/shop/errors.go has the error code or reason ODD",
		odd + gone:                               "has the error code or reason ERR_BUY",
		"ODD | | | Odd.\n" + gone + buy:          "has the error code or reason DAPR_ODD",
		odd + gone + "ERR_BUY | | | Not bought.": "computes the statuses of ERR_BUY",
		odd + gone + buy + "ERR_OLD | | | Old.":  "has ERR_OLD, but the source does not",
		odd + gone + "ERR_BUY | 500 | |":         `must be "CODE | statuses | reasons | meaning"`,
	} {
		files[errorsSource] = text
		_, err := errorCodes(filesOf(files))
		assert.ErrorContains(t, err, want)
	}
}
