package all

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/resource/catalog"
)

// keysBeyondLibrary are the metadata keys that Dapr's sidecar reads, and not its component library.
var keysBeyondLibrary = strings.Fields(`isRawPayload outbox.projection
	cloudevent.baggage cloudevent.id cloudevent.source cloudevent.subject cloudevent.traceparent cloudevent.tracestate cloudevent.type`)

// internalKeys are in no request and no subscription of an app. They come from the sidecar itself, a server, a
// pluggable component's error, or a trigger of KEDA.
var internalKeys = strings.Fields(`
	daprETagSeed daprExpectedValue daprExpiry daprFirstVersion daprIndexed daprIndexEntry daprSkipForeign daprTestMockToken deadLetterOrigin
	ce_id ce_specversion hdi_isfolder http_code kit_error targetWork wakeBefore`)

var metadataMap = regexp.MustCompile(`(?i)metadata(\(\))?$`)

func TestEveryMetadataKeyIsDaprsOrAnExtension(t *testing.T) {
	inLibrary := &source{words: make(map[string]bool)}
	eachFile(t, libraryDir(t), func(_ string, f *ast.File) { ast.Inspect(f, inLibrary.noteWords) })
	keys := metadataKeys(t, "../../sidecar", "..", "../../blocks", "../../runtime", "../../resource", "../../history", "../../protocol")
	require.Contains(t, keys, "queueName", "a literal")
	require.Contains(t, keys, "rate", "a constant")
	for key, file := range keys {
		isListed := slices.ContainsFunc(catalog.Extensions(), func(e catalog.Extension) bool {
			return e.Place != catalog.InField && slices.Contains(e.Names, key)
		})
		isDaprs := inLibrary.words[strings.ToLower(key)] || slices.Contains(keysBeyondLibrary, key)
		assert.True(t, isListed || isDaprs || slices.Contains(internalKeys, key), "%s in %s is neither Dapr's nor in pkg/resource/catalog/extensiontable.go", key, file)
	}
}

// metadataKeys returns the constant keys that the code in some directories looks up in metadata, or lists in a
// nearmiss.Names, each with one of its files.
func metadataKeys(t *testing.T, dirs ...string) map[string]string {
	t.Helper()
	files := make(map[string]*ast.File)
	constants := make(map[string][]string) // by package.Name, which several directories can have
	for _, dir := range dirs {
		eachFile(t, dir, func(name string, f *ast.File) {
			files[name] = f
			own := &source{constants: make(map[string]string)}
			ast.Inspect(f, own.declaration)
			for constant, text := range own.constants {
				constants[f.Name.Name+"."+constant] = append(constants[f.Name.Name+"."+constant], text)
			}
		})
	}
	keys := make(map[string]string)
	for name, f := range files {
		for _, e := range keyExpressions(f) {
			text := types.ExprString(e)
			texts := slices.Concat(constants[text], constants[f.Name.Name+"."+text])
			if literal, err := strconv.Unquote(text); err == nil {
				texts = []string{literal}
			}
			for _, key := range texts {
				keys[key] = name
			}
		}
	}
	return keys
}

// keyExpressions returns the expressions that a file uses as keys of metadata.
func keyExpressions(f *ast.File) (keys []ast.Expr) {
	written := make(map[ast.Expr]bool)
	ast.Inspect(f, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.AssignStmt:
			written[n.Lhs[0]] = true
		case *ast.IndexExpr:
			if !written[n] && metadataMap.MatchString(types.ExprString(n.X)) {
				keys = append(keys, n.Index)
			}
		case *ast.CallExpr:
			if strings.HasSuffix(types.ExprString(n.Fun), ".GetMetadataProperty") {
				keys = append(keys, n.Args[1:]...)
			}
		case *ast.KeyValueExpr:
			list, isList := n.Value.(*ast.CompositeLit)
			if isList && slices.Contains([]string{"Exact", "AnyCase"}, types.ExprString(n.Key)) {
				keys = append(keys, list.Elts...)
			}
		}
		return true
	})
	return keys
}

// eachFile parses the Go files below a directory, except those of tests.
func eachFile(t *testing.T, dir string, visit func(name string, f *ast.File)) {
	t.Helper()
	require.NoError(t, filepath.WalkDir(dir, func(name string, _ fs.DirEntry, err error) error {
		ofTests := strings.HasSuffix(name, "_test.go") || strings.HasSuffix(filepath.Dir(name), "test")
		if err != nil || ofTests || !strings.HasSuffix(name, ".go") {
			return err
		}
		f, err := parser.ParseFile(token.NewFileSet(), name, nil, parser.SkipObjectResolution)
		if err == nil {
			visit(name, f)
		}
		return err
	}))
}
