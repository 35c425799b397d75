package all

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"maps"
	"path"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/dapr/kit/retry"
	"github.com/stretchr/testify/require"
)

const (
	libraryModule = "github.com/dapr/components-contrib"
	ownModule     = "github.com/hyperdapr/dapr"
)

var (
	settingsStruct = regexp.MustCompile(`(?i)(metadata|settings|config|properties|options)$`)
	// The settings of a component are in a field Properties, those of a request in a field Metadata.
	settingsMap  = regexp.MustCompile(`(?i)(properties|props|^meta|^metadata|^md)$`)
	settingsCall = regexp.MustCompile(`Property(WithMatchedKey)?$`)
	settingName  = regexp.MustCompile(`^(<topic-name>\.)?[A-Za-z][\w.-]*$`)
	// followed are the packages that read settings for drivers.
	followed = regexp.MustCompile(`^` + libraryModule + `/(common/.*|[^/]+|.*/internal)$|^` + ownModule + `/pkg/runtime/(redisclient|kafka|conversation/modelapi)$`)
)

// selfDescribing are the files of drivers that name all their settings themselves. The other drivers in their packages do
// not read these.
var selfDescribing = []string{"library/amqp.go", "library/vaultlogin.go"}

// sources finds the names of settings in Go code. In doubt it takes a name for a setting: one name
// too many costs a warning, but one too few refuses a component that works.
type sources struct {
	library  string // the directory of the component library
	packages map[string]*source
}

// source is what one package reads.
type source struct {
	imports   []string
	constants map[string]string
	// names has a list for each setting: its name and its aliases.
	names [][]string
}

// settings returns the names that the packages read, themselves or through shared code.
func (s *sources) settings(t *testing.T, packages ...string) (names [][]string) {
	t.Helper()
	for i := 0; i < len(packages); i++ {
		p := s.read(t, packages[i])
		names = append(names, p.names...)
		for _, imported := range p.imports {
			parent := strings.HasPrefix(imported, libraryModule) && imported == path.Dir(packages[i])
			if (followed.MatchString(imported) || parent) && !slices.Contains(packages, imported) {
				packages = append(packages, imported)
			}
		}
	}
	return names
}

func (s *sources) read(t *testing.T, name string) *source {
	t.Helper()
	if p := s.packages[name]; p != nil {
		return p
	}
	dir := strings.NewReplacer(libraryModule, s.library, ownModule, "../../../..").Replace(name)
	paths, err := filepath.Glob(filepath.Join(dir, "*.go"))
	require.NoError(t, err)
	p := &source{constants: make(map[string]string)}
	var files []*ast.File
	for _, file := range paths {
		if strings.HasSuffix(file, "_test.go") || slices.Contains(selfDescribing, filepath.Base(dir)+"/"+filepath.Base(file)) {
			continue
		}
		f, err := parser.ParseFile(token.NewFileSet(), file, nil, parser.SkipObjectResolution)
		require.NoError(t, err)
		files = append(files, f)
		ast.Inspect(f, p.declaration)
	}
	for _, f := range files {
		ast.Inspect(f, p.use)
	}
	s.packages[name] = p
	return p
}

func (p *source) declaration(n ast.Node) bool {
	switch n := n.(type) {
	case *ast.ImportSpec:
		p.imports = append(p.imports, p.text(n.Path))
	case *ast.ValueSpec:
		for i, value := range n.Values {
			if text := p.text(value); text != "" {
				p.constants[n.Names[i].Name] = text
			}
		}
	}
	return true
}

func (p *source) use(n ast.Node) bool {
	switch n := n.(type) {
	case *ast.TypeSpec:
		if s, ok := n.Type.(*ast.StructType); ok && settingsStruct.MatchString(n.Name.Name) {
			p.fields(s, true)
		}
	case *ast.StructType:
		p.fields(n, false)
	case *ast.IndexExpr:
		if settingsMap.MatchString(types.ExprString(n.X)) {
			p.add(p.text(n.Index))
		}
	case *ast.CallExpr:
		p.call(n)
	case *ast.CompositeLit:
		if n.Type != nil && types.ExprString(n.Type) == "map[string][]string" { // Azure's table of aliases
			for _, entry := range n.Elts {
				if list, ok := entry.(*ast.KeyValueExpr).Value.(*ast.CompositeLit); ok {
					p.add(p.texts(list.Elts)...)
				}
			}
		}
	}
	return true
}

// fields adds the fields that have a tag for mapstructure and, if untagged is set, the other exported ones.
func (p *source) fields(s *ast.StructType, untagged bool) {
	for _, field := range s.Fields.List {
		var tag reflect.StructTag
		if field.Tag != nil {
			tag = reflect.StructTag(p.text(field.Tag))
		}
		name, _, _ := strings.Cut(tag.Get("mapstructure"), ",")
		aliases := strings.Split(tag.Get("mapstructurealiases"), ",")
		if name != "" {
			p.add(append(aliases, name)...)
			continue
		}
		inJSON, _, _ := strings.Cut(tag.Get("json"), ",")
		for _, id := range field.Names {
			if untagged && id.IsExported() {
				p.add(append(aliases, id.Name, inJSON)...)
			}
		}
	}
}

func (p *source) call(c *ast.CallExpr) {
	function, args := types.ExprString(c.Fun), p.texts(c.Args)
	switch {
	case settingsCall.MatchString(function):
		p.add(args...)
	case function == "retry.DecodeConfigWithPrefix":
		for field := range reflect.TypeFor[retry.Config]().Fields() {
			p.add(args[2] + field.Name)
		}
	case function == "strings.HasSuffix" && strings.HasSuffix(args[1], "schema"): // of Pulsar
		p.add("<topic-name>" + args[1])
	}
}

func (p *source) add(names ...string) {
	p.names = append(p.names, slices.DeleteFunc(slices.Clone(names), func(name string) bool { return !settingName.MatchString(name) }))
}

// text returns the value of a string literal or constant, or "".
func (p *source) text(e ast.Expr) string {
	switch e := e.(type) {
	case *ast.BasicLit:
		text, _ := strconv.Unquote(e.Value)
		return text
	case *ast.Ident:
		return p.constants[e.Name]
	}
	return ""
}

func (p *source) texts(list []ast.Expr) (texts []string) {
	for _, e := range list {
		texts = append(texts, p.text(e))
	}
	return texts
}

// without returns the names that are not among the known ones, sorted and in lower case.
func without(names, known []string) []string {
	set := make(map[string]bool)
	for _, name := range names {
		set[strings.ToLower(name)] = true
	}
	for _, name := range known {
		delete(set, strings.ToLower(name))
	}
	return slices.Sorted(maps.Keys(set))
}
