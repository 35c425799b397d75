package house

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"maps"
	"path"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// bodyReaders are the functions of the sidecar that read the body of an API request without httpapi.DecodeJSON, each with
// the reason why no field of it can be ignored without a sign.
var bodyReaders = map[string]string{
	"blocks/actor.invoke":                "the body is the app's",
	"blocks/crypto.stream":               "the body is the app's",
	"blocks/binarystore.set":             "the body is the app's",
	"blocks/invoke.setBody":              "the body is the app's",
	"sidecar/metadata.putMetadata":       "the body is the app's",
	"blocks/middleware.pipeline":         "it passes the body on to the route",
	"blocks/pubsub.publish":              "the body is the app's",
	"blocks/state/transfer.batchHandler": "the body is binary, and an unknown version or flag is an error",
	"blocks/state.saveBytes":             "the body is the app's",
	"blocks/workflow.start":              "the body is the app's",
	"blocks/workflow.raise":              "the body is the app's",
	"blocks/workflow.raiseOrStart":       "the body is the app's",
	"blocks/retrieval.decode":            "it calls Form.CheckBody",
	"blocks/pubsub.publishBulk":          "it calls jsonbody.Unmarshal",
	"blocks/state.query":                 "Block.Query calls Form.Check",
}

// TestJSONBodiesHaveOneDecoder finds the routes that could bypass the check for unknown fields.
func TestJSONBodiesHaveOneDecoder(t *testing.T) {
	var found []string
	sources(t, func(file string, _ *token.FileSet, parsed *ast.File) {
		name, ok := inSidecar(file)
		servesAPI := slices.ContainsFunc(parsed.Imports, func(i *ast.ImportSpec) bool { return strings.HasSuffix(i.Path.Value, `/httpapi"`) })
		if !ok || !servesAPI || strings.HasSuffix(name, "_test.go") || strings.HasSuffix(path.Dir(name), "test") {
			return
		}
		for _, function := range functionsThatReadBodies(parsed) {
			found = append(found, path.Dir(name)+"."+function)
		}
	})
	require.ElementsMatch(t, slices.Collect(maps.Keys(bodyReaders)), found, "decode a JSON body with httpapi.DecodeJSON, or list its reader in bodyReaders")
}

// functionsThatReadBodies returns the functions that use httpapi.ReadBody, httpapi.StreamBody, or the Body of a parameter
// of type *http.Request.
func functionsThatReadBodies(file *ast.File) (names []string) {
	for _, declaration := range file.Decls {
		function, ok := declaration.(*ast.FuncDecl)
		if !ok {
			continue
		}
		var requests []string
		reads := false
		for node := range ast.Preorder(function) {
			switch n := node.(type) {
			case *ast.Field:
				if types.ExprString(n.Type) == "*http.Request" && n.Names != nil {
					requests = append(requests, n.Names[0].Name)
				}
			case *ast.SelectorExpr:
				from, name := qualifier(n), n.Sel.Name
				reads = reads || from == "httpapi" && (name == "ReadBody" || name == "StreamBody") || name == "Body" && slices.Contains(requests, from)
			}
		}
		if reads {
			names = append(names, function.Name.Name)
		}
	}
	return names
}

func TestFunctionsThatReadBodies(t *testing.T) {
	file, err := parser.ParseFile(token.NewFileSet(), "", `package p
		func shared(r *http.Request) { httpapi.DecodeJSON(r, &v); use(response.Body) }
		func own(r *http.Request) { body, _ := httpapi.ReadBody(r); json.Unmarshal(body, &v) }
		func inner() any { return func(_ http.ResponseWriter, req *http.Request) { json.NewDecoder(req.Body).Decode(&v) } }`, 0)
	require.NoError(t, err)
	require.Equal(t, []string{"own", "inner"}, functionsThatReadBodies(file))
}
