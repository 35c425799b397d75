//go:build linux

package released

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"reflect"
	"regexp"
	"strings"

	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v3"
)

func (m *machine) sourceFile(name string) string {
	data, err := os.ReadFile(filepath.Join(*source, name))
	require.NoError(m.t, err)
	return string(data)
}

// referencePage returns a generated page of the reference, such as "cli". The first releases have it directly in docs.
func (m *machine) referencePage(name string) string {
	if _, err := os.Stat(filepath.Join(*source, "docs", "reference")); err != nil {
		return m.sourceFile("docs/" + name + ".md")
	}
	return m.sourceFile("docs/reference/" + name + ".md")
}

// goFiles calls visit with every file in pkg that is not a test.
func (m *machine) goFiles(visit func(dir string, file *ast.File)) {
	require.NoError(m.t, fs.WalkDir(os.DirFS(*source), "pkg", func(name string, _ fs.DirEntry, err error) error {
		if err != nil || path.Ext(name) != ".go" || strings.HasSuffix(name, "_test.go") {
			return err
		}
		file, err := parser.ParseFile(token.NewFileSet(), name, m.sourceFile(name), parser.SkipObjectResolution)
		if err == nil {
			visit(path.Dir(name), file)
		}
		return err
	}))
}

var quoted = regexp.MustCompile("`([^`]+)`")

// fields lists the fields of resources, the annotations of pods and the types of components, all from
// generated files. It also lists the names in the JSON tags of the command line, which are the fields
// of run files, and of output that needs a cluster.
func fields(m *machine) (all []string) {
	for _, page := range []string{"resources", "annotations"} {
		section := page
		for line := range strings.Lines(m.referencePage(page)) {
			if heading, ok := strings.CutPrefix(line, "## "); ok {
				section = strings.TrimSpace(heading)
			}
			if strings.HasPrefix(line, "| `") {
				for _, name := range quoted.FindAllStringSubmatch(strings.Split(line, "|")[1], -1) {
					parent, _, _ := strings.Cut(name[1], ".") // a field that has got fields has no row of its own
					all = append(all, section+": "+name[1], section+": "+parent)
				}
			}
		}
	}
	for _, name := range regexp.MustCompile(`Type: +"([^"]+)"`).FindAllStringSubmatch(m.sourceFile("pkg/resource/catalog/components.go"), -1) {
		all = append(all, "component type: "+name[1])
	}
	tags, imports := make(map[string][]string), make(map[string][]string)
	m.goFiles(func(dir string, file *ast.File) {
		if path.Dir(dir) == "pkg/cli/standalone" { // the first release has them in one package
			dir = path.Dir(dir)
		}
		if strings.Contains(dir, "/internal/") && definesExport(file) { // the first releases have the export's format in the CLI
			dir = "pkg/cli/client/schedules"
		}
		for _, i := range file.Imports {
			if _, rest, ok := strings.Cut(strings.Trim(i.Path.Value, `"`), "/pkg/cli/internal/"); ok {
				imports[dir] = append(imports[dir], "pkg/cli/internal/"+rest)
			}
		}
		for node := range ast.Preorder(file) {
			if f, ok := node.(*ast.Field); ok && f.Tag != nil && strings.HasPrefix(dir, "pkg/cli/") {
				if name, _, _ := strings.Cut(reflect.StructTag(strings.Trim(f.Tag.Value, "`")).Get("json"), ","); name != "" && name != "-" {
					tags[dir] = append(tags[dir], name)
				}
			}
		}
	})
	for dir, names := range tags {
		if strings.Contains(dir, "/internal/") { // such a package may be renamed or split
			dir = "pkg/cli/internal"
		}
		for _, name := range names {
			all = append(all, dir+": "+name)
		}
	}
	if *record != "" { // which package imports which is no promise
		return all
	}
	for dir, internal := range imports { // a type may move inward
		for _, from := range internal {
			for _, name := range tags[from] {
				all = append(all, dir+": "+name)
			}
		}
	}
	return all
}

// definesExport reports whether a file defines the format of "dapr scheduler export". Its package may move, but the
// format's name is in each stored export.
func definesExport(file *ast.File) bool {
	for node := range ast.Preorder(file) {
		if literal, ok := node.(*ast.BasicLit); ok && literal.Value == `"dapr-scheduler-export"` {
			return true
		}
	}
	return false
}

// chartValues lists the values of the Helm chart and of the charts in it.
func chartValues(m *machine) (all []string) {
	var walk func(prefix string, values map[string]any)
	walk = func(prefix string, values map[string]any) {
		for name, value := range values {
			all = append(all, prefix+name)
			if inner, ok := value.(map[string]any); ok {
				walk(prefix+name+".", inner)
			}
		}
	}
	read := func(prefix, file string) {
		var values map[string]any
		require.NoError(m.t, yaml.Unmarshal([]byte(m.sourceFile(file)), &values))
		walk(prefix, values)
	}
	read("", "embed/chart/values.yaml")
	files, err := fs.Glob(os.DirFS(*source), "embed/chart/charts/*/values.yaml")
	require.NoError(m.t, err)
	for _, file := range files {
		read(path.Base(path.Dir(file))+".", file)
	}
	return all
}
