package testsetup

import (
	"cmp"
	"errors"
	"fmt"
	"go/ast"
	"go/build"
	"go/parser"
	"go/token"
	"iter"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/hyperdapr/dapr/pkg/text/textfile"
)

// sources yields the names and texts of the files with an extension beside the set-up. It skips what it cannot read,
// which the compiler will report.
func (s *Setup) sources(extension string) iter.Seq2[string, []byte] {
	return func(yield func(string, []byte) bool) {
		dir, own := filepath.Dir(s.Path), filepath.Base(s.Path)
		entries, _ := os.ReadDir(dir)
		for _, entry := range entries {
			name := entry.Name()
			if name == own || filepath.Ext(name) != extension {
				continue
			}
			text, err := textfile.Read(filepath.Join(dir, name))
			if err == nil && !yield(name, text) {
				return
			}
		}
	}
}

// fitGo chooses the package of the directory's tests, or else that of its other files. It leaves out a second TestMain.
func fitGo(s *Setup, dir string) error {
	var ofTests, ofCode, ofOtherBuilds string
	for name, text := range s.sources(".go") {
		file, _ := parser.ParseFile(token.NewFileSet(), name, text, parser.SkipObjectResolution) // It returns what it could parse.
		built, _ := build.Default.MatchFile(dir, name)
		switch {
		case strings.HasSuffix(name, "_test.go"): // Integration tests often have a build tag.
			ofTests = cmp.Or(ofTests, file.Name.Name)
			if hasTestMain(file) {
				s.Text, _, _ = strings.Cut(s.Text, "\nfunc TestMain(")
				s.Todo = fmt.Sprintf("%s has a TestMain: call stopDapr() there after m.Run(), and fail if it returns an error", name)
			}
		case built:
			ofCode = cmp.Or(ofCode, file.Name.Name)
		default:
			ofOtherBuilds = cmp.Or(ofOtherBuilds, file.Name.Name)
		}
	}
	s.Text = strings.Replace(s.Text, "\npackage tests\n", "\npackage "+cmp.Or(ofTests, ofCode, ofOtherBuilds, "tests")+"\n", 1)
	return nil
}

func hasTestMain(file *ast.File) bool {
	for _, declaration := range file.Decls {
		if f, ok := declaration.(*ast.FuncDecl); ok && f.Recv == nil && f.Name.Name == "TestMain" {
			return true
		}
	}
	return false
}

const javaName = `[\pL_$][\pL\pN_$]*`

var (
	// javaPackage matches the declaration after any comments.
	javaPackage = regexp.MustCompile(`^(?:\s|//[^\n]*\n|/\*(?:[^*]|\*+[^*/])*\*+/)*package\s+(` + javaName + `(?:\.` + javaName + `)*)\s*;`)
	// javaDir matches a package in the layout of Maven and Gradle.
	javaDir = regexp.MustCompile(`/src/[^/]+/java/(` + javaName + `(?:/` + javaName + `)*)$`)
)

// fitJava chooses the package of the directory's classes, or else the one that its path names.
func fitJava(s *Setup, dir string) error {
	name, err := s.javaPackage(dir)
	if name != "" {
		s.Text = strings.Replace(s.Text, "\nimport ", "\npackage "+name+";\n\nimport ", 1)
	}
	return err
}

func (s *Setup) javaPackage(dir string) (string, error) {
	hasClasses := false
	for _, text := range s.sources(".java") {
		if m := javaPackage.FindSubmatch(text); m != nil {
			return string(m[1]), nil
		}
		hasClasses = true
	}
	if hasClasses {
		return "", nil
	}
	if _, err := os.Stat(filepath.Join(dir, "src")); err == nil {
		return "", errors.New(`a class beside the directory src would not be compiled: name the directory of your tests, as in "dapr test init junit src/test/java/com/example"`)
	}
	absolute, err := filepath.Abs(dir)
	if m := javaDir.FindStringSubmatch(filepath.ToSlash(absolute)); m != nil {
		return strings.ReplaceAll(m[1], "/", "."), nil
	}
	return "", err
}
