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
	ofComponent  = regexp.MustCompile(`(Properties|^md)$`)
	settingsCall = regexp.MustCompile(`Property(WithMatchedKey)?$`)
	settingName  = regexp.MustCompile(`^(<topic-name>\.)?[A-Za-z][\w.-]*$`)
	// followed are the packages that read settings for drivers.
	followed = regexp.MustCompile(`^` + libraryModule + `/(common/.*|[^/]+|.*/internal)$|^` + ownModule +
		`/pkg/(drivers/client/(redisclient|pgpool)|drivers/pubsub/kafka|blocks/conversation/modelapi)$`)
	// plainType matches the types of the fields that a text can be decoded into.
	plainType = regexp.MustCompile(`^[*\[\]]*([a-z]\w*|time\.Duration|\w*\.?ByteSize)$`)
)

// helpers are the functions of the library that read a name from any map, mostly from the metadata of a request. A
// driver has such a setting only if it passes the component's settings.
var helpers = map[string][]string{
	"TryGetTTL": {"ttl", "ttlInSeconds"}, "TryGetPriority": {"priority"}, "IsRawPayload": {"rawPayload"}, "TryGetQueryIndexName": {"queryIndexName"},
}

// selfDescribing are the files of drivers that name all their settings themselves. The other drivers in their packages do
// not read these. The names in tuning.go are those of a request.
var selfDescribing = []string{"library/amqp.go", "library/storagequeues.go", "library/vaultlogin.go", "modelapi/tuning.go"}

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
	// exact are the names that the package looks up in a map, so that their case matters.
	exact []string
	// anyCase are those that it decodes or looks up in any case. words has all its string literals and exported fields.
	// Both are in lower case.
	anyCase, words map[string]bool
}

// settings returns the names that the packages read, themselves or through shared code.
func (s *sources) settings(t *testing.T, packages ...string) (names [][]string) {
	t.Helper()
	for _, p := range s.readers(t, packages...) {
		names = append(names, p.names...)
	}
	return names
}

// readers returns the packages with the shared code that reads settings for them.
func (s *sources) readers(t *testing.T, packages ...string) []*source {
	t.Helper()
	return s.closure(t, packages, func(importer, imported string) bool {
		parent := strings.HasPrefix(imported, libraryModule) && imported == path.Dir(importer)
		// Such a package wraps many drivers of the library, each of which imports the shared code that it needs.
		wrapsMany := strings.HasPrefix(importer, ownModule) && path.Base(importer) == "library"
		return !wrapsMany && followed.MatchString(imported) || parent
	})
}

// mentions returns a function that reports whether any code that the packages link has a name, in any case.
func (s *sources) mentions(t *testing.T, packages ...string) func(name string) bool {
	t.Helper()
	linked := s.closure(t, packages, func(_, imported string) bool {
		listsAllNames := strings.HasPrefix(imported, ownModule+"/pkg/resource/") || strings.HasPrefix(imported, ownModule+"/pkg/text/")
		return !listsAllNames && (strings.HasPrefix(imported, libraryModule) || strings.HasPrefix(imported, ownModule))
	})
	return func(name string) bool {
		return slices.ContainsFunc(linked, func(p *source) bool { return p.words[strings.ToLower(name)] })
	}
}

// caseSensitive returns the names that the packages read only in one case, sorted.
func (s *sources) caseSensitive(t *testing.T, packages ...string) (names []string) {
	t.Helper()
	readers := s.readers(t, packages...)
	for _, p := range readers {
		for _, name := range p.exact {
			if !slices.ContainsFunc(readers, func(p *source) bool { return p.anyCase[strings.ToLower(name)] }) {
				names = append(names, name)
			}
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

func (s *sources) closure(t *testing.T, packages []string, follows func(importer, imported string) bool) (all []*source) {
	t.Helper()
	packages = slices.Clone(packages)
	for i := 0; i < len(packages); i++ {
		p := s.read(t, packages[i])
		all = append(all, p)
		for _, imported := range p.imports {
			if follows(packages[i], imported) && !slices.Contains(packages, imported) {
				packages = append(packages, imported)
			}
		}
	}
	return all
}

func (s *sources) read(t *testing.T, name string) *source {
	t.Helper()
	if p := s.packages[name]; p != nil {
		return p
	}
	dir := strings.NewReplacer(libraryModule, s.library, ownModule, "../../..").Replace(name)
	paths, err := filepath.Glob(filepath.Join(dir, "*.go"))
	require.NoError(t, err)
	p := &source{constants: make(map[string]string), anyCase: make(map[string]bool), words: make(map[string]bool)}
	var files []*ast.File
	for _, file := range paths {
		if strings.HasSuffix(file, "_test.go") {
			continue
		}
		f, err := parser.ParseFile(token.NewFileSet(), file, nil, parser.SkipObjectResolution)
		require.NoError(t, err)
		ast.Inspect(f, p.noteWords)
		if slices.Contains(selfDescribing, filepath.Base(dir)+"/"+filepath.Base(file)) {
			continue
		}
		files = append(files, f)
		ast.Inspect(f, p.declaration)
	}
	for _, f := range files {
		ast.Inspect(f, p.use)
	}
	s.packages[name] = p
	return p
}

func (p *source) noteWords(n ast.Node) bool {
	switch n := n.(type) {
	case *ast.BasicLit:
		for _, word := range strings.FieldsFunc(p.text(n), func(r rune) bool { return strings.ContainsRune(`",: `, r) }) {
			p.words[strings.ToLower(word)] = true
		}
	case *ast.Field:
		for _, id := range n.Names {
			if id.IsExported() {
				p.words[strings.ToLower(id.Name)] = true
			}
		}
	}
	return true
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
	case *ast.AssignStmt:
		if _, writesEntry := n.Lhs[0].(*ast.IndexExpr); writesEntry { // mostly of the metadata of a response
			ast.Inspect(n.Rhs[0], p.use)
			return false
		}
	case *ast.FuncDecl:
		return helpers[n.Name.Name] == nil
	case *ast.TypeSpec:
		if s, ok := n.Type.(*ast.StructType); ok && settingsStruct.MatchString(n.Name.Name) {
			p.fields(s, true)
		}
	case *ast.StructType:
		p.fields(n, false)
	case *ast.IndexExpr:
		if settingsMap.MatchString(types.ExprString(n.X)) {
			p.addExact(p.text(n.Index))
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
			if untagged && id.IsExported() && plainType.MatchString(types.ExprString(field.Type)) {
				p.add(append(aliases, id.Name, inJSON)...)
			}
		}
	}
}

func (p *source) call(c *ast.CallExpr) {
	function, args := types.ExprString(c.Fun), p.texts(c.Args)
	_, unqualified, _ := strings.Cut(function, ".")
	switch {
	case helpers[unqualified] != nil && ofComponent.MatchString(types.ExprString(c.Args[0])):
		p.add(helpers[unqualified]...)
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

// add adds the names of one setting, which are read in any case.
func (p *source) add(names ...string) {
	names = slices.DeleteFunc(slices.Clone(names), func(name string) bool { return !settingName.MatchString(name) })
	p.names = append(p.names, names)
	for _, name := range names {
		p.anyCase[strings.ToLower(name)] = true
		p.words[strings.ToLower(name)] = true
	}
}

func (p *source) addExact(name string) {
	if settingName.MatchString(name) {
		p.names = append(p.names, []string{name})
		p.exact = append(p.exact, name)
	}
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
