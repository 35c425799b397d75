//go:build linux

package docs

import (
	"go/ast"
	"go/constant"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// markedLimit matches a value and the comment that names its constant, such as
// "64 MiB<!--blocks/state.maxBulkSize-->".
var markedLimit = regexp.MustCompile(`(\d[\d,]*)(?: (\w+))?<!--([a-z0-9/]+)\.(\w+)-->`)

var limitUnits = map[string]int64{
	"": 1, "bytes": 1, "KiB": 1 << 10, "MiB": 1 << 20, "GiB": 1 << 30,
	"ms": int64(time.Millisecond), "s": int64(time.Second), "min": int64(time.Minute), "h": int64(time.Hour), "days": int64(24 * time.Hour),
}

func TestLimitsMatchCode(t *testing.T) {
	text, err := os.ReadFile(filepath.Join(root, "docs", "reference", "limits.md"))
	require.NoError(t, err)
	marked := markedLimit.FindAllStringSubmatch(string(text), -1)
	require.NotEmpty(t, marked)
	require.Len(t, marked, strings.Count(string(text), "<!--")-1, "each comment but the first must follow a value")
	declared := constants(t)
	for _, m := range marked {
		n, err := strconv.ParseInt(strings.ReplaceAll(m[1], ",", ""), 10, 64)
		require.NoError(t, err, m[0])
		require.Contains(t, limitUnits, m[2], m[0])
		var values []int64
		for _, c := range declared[m[4]] {
			if c.dir == m[3] { // it hides those of the packages below
				values = []int64{c.value}
				break
			}
			if strings.HasPrefix(c.dir, m[3]+"/") {
				values = append(values, c.value)
			}
		}
		assert.Equal(t, []int64{n * limitUnits[m[2]]}, values, "docs/reference/limits.md and the code differ: %s", m[0])
	}
}

// constantInCode is a constant of the package in a directory of pkg/.
type constantInCode struct {
	dir   string
	value int64
}

// constants returns, by name, the integer constants in pkg/ that consist of numbers and units of time.
func constants(t *testing.T) map[string][]constantInCode {
	t.Helper()
	var pairs []string
	for name, unit := range map[string]string{"Millisecond": "ms", "Second": "s", "Minute": "min", "Hour": "h"} {
		pairs = append(pairs, "time."+name, strconv.FormatInt(limitUnits[unit], 10))
	}
	withoutTime := strings.NewReplacer(pairs...)
	all, pkg := make(map[string][]constantInCode), filepath.Join(root, "pkg")
	require.NoError(t, fs.WalkDir(os.DirFS(pkg), ".", func(path string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
			return err
		}
		file, err := parser.ParseFile(token.NewFileSet(), filepath.Join(pkg, path), nil, parser.SkipObjectResolution)
		if err != nil {
			return err
		}
		for node := range ast.Preorder(file) {
			gen, ok := node.(*ast.GenDecl)
			if !ok || gen.Tok != token.CONST {
				continue
			}
			for _, s := range gen.Specs {
				spec := s.(*ast.ValueSpec)
				for i, expr := range spec.Values {
					result, err := types.Eval(token.NewFileSet(), nil, token.NoPos, withoutTime.Replace(types.ExprString(expr)))
					if err == nil && result.Value != nil && result.Value.Kind() == constant.Int {
						value, _ := constant.Int64Val(result.Value)
						all[spec.Names[i].Name] = append(all[spec.Names[i].Name], constantInCode{filepath.Dir(path), value})
					}
				}
			}
		}
		return nil
	}))
	return all
}
