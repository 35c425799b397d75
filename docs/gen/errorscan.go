package main

import (
	"bytes"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

const (
	apiErrorPackage = "pkg/protocol/apierror"
	// joinProtocol has the codes between the command line and a sidecar, which no app sees.
	joinProtocol = "pkg/protocol/joinapi"
)

var upperName = regexp.MustCompile(`^[A-Z][A-Z0-9_]*$`)

// statusPair has the names of an HTTP status and of a gRPC code, such as BadRequest and InvalidArgument.
type statusPair struct{ http, grpc string }

// codeUse is what the source says about an error code or a reason.
type codeUse struct {
	file     string
	statuses []statusPair
}

// sourceFile is a parsed file of a package.
type sourceFile struct {
	*ast.File
	path string
}

// scanErrors returns the error codes and the reasons in pkg/. It finds every literal that begins with ERR_, those with
// DAPR_ in the errors.go of a building block, and the constant in a call of WithReason or with a pair of statuses.
func scanErrors(root fs.FS) (map[string]*codeUse, error) {
	packages, err := parsePackages(root)
	if err != nil {
		return nil, err
	}
	s := errorScan{uses: make(map[string]*codeUse), constants: make(map[string]string)}
	for _, files := range packages {
		for _, f := range files {
			s.findNames(f)
		}
	}
	for _, files := range packages {
		s.findStatuses(files)
	}
	return s.uses, nil
}

// parsePackages returns, by directory, the files that can have a code or the constant for one.
func parsePackages(root fs.FS) (map[string][]sourceFile, error) {
	packages := make(map[string][]sourceFile)
	markers := []string{`"ERR_`, "apierror", " code", "(code"}
	err := fs.WalkDir(root, "pkg", func(file string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.Name() == "testdata":
			return fs.SkipDir
		case path.Ext(file) != ".go", strings.HasSuffix(file, "_test.go"):
			return nil
		}
		text, err := fs.ReadFile(root, file)
		relevant := slices.ContainsFunc(markers, func(marker string) bool { return bytes.Contains(text, []byte(marker)) })
		if err != nil || !relevant {
			return err
		}
		parsed, err := parser.ParseFile(token.NewFileSet(), file, text, parser.SkipObjectResolution)
		packages[path.Dir(file)] = append(packages[path.Dir(file)], sourceFile{parsed, file})
		return err
	})
	return packages, err
}

type errorScan struct {
	uses map[string]*codeUse
	// constants has the values by FOLDER.NAME, and by PACKAGE.NAME for other packages.
	constants map[string]string
}

func (s errorScan) use(name string, f sourceFile) *codeUse {
	if s.uses[name] == nil {
		s.uses[name] = &codeUse{file: f.path}
	}
	return s.uses[name]
}

func (s errorScan) findNames(f sourceFile) {
	// In other files, DAPR_ begins the names of environment variables.
	makesErrors := path.Base(f.path) == "errors.go" && slices.ContainsFunc(f.Imports, func(i *ast.ImportSpec) bool {
		return strings.HasSuffix(i.Path.Value, apiErrorPackage+`"`)
	})
	ast.Inspect(f.File, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.ValueSpec:
			for i, value := range n.Values {
				if name := s.nameIn(f, value); name != "" {
					s.constants[path.Dir(f.path)+"."+n.Names[i].Name] = name
					s.constants[f.Name.Name+"."+n.Names[i].Name] = name
				}
			}
		case *ast.BasicLit:
			name := s.nameIn(f, n)
			isReason := makesErrors && strings.HasPrefix(name, "DAPR_")
			inOwnPackage := name != "" && path.Dir(f.path) == apiErrorPackage
			isCode := isReason || strings.HasPrefix(name, "ERR_") || inOwnPackage
			isPrefix := strings.HasSuffix(name, "_")
			isPublic := path.Dir(f.path) != joinProtocol
			if isCode && isPublic && !isPrefix {
				s.use(name, f)
			}
		}
		return true
	})
}

// nameIn returns the value of an expression, if that is a constant text such as "ERR_STATE_GET".
func (s errorScan) nameIn(f sourceFile, e ast.Expr) string {
	switch e := e.(type) {
	case *ast.BasicLit:
		text, err := strconv.Unquote(e.Value)
		if err == nil && upperName.MatchString(text) {
			return text
		}
	case *ast.Ident:
		return s.constants[path.Dir(f.path)+"."+e.Name]
	case *ast.SelectorExpr:
		return s.constants[qualified(e)]
	case *ast.CallExpr:
		if calledName(e) == "string" {
			return s.nameIn(f, e.Args[0])
		}
	}
	return ""
}

// findStatuses reads the calls in a package. A call has its statuses as arguments, or it calls a function that gives
// statuses to the code in its parameter.
func (s errorScan) findStatuses(files []sourceFile) {
	ofFunction := make(map[string][]statusPair)
	s.eachCall(files, func(_ sourceFile, caller string, call *ast.CallExpr, name string) {
		if name == "" {
			ofFunction[caller] = append(ofFunction[caller], statusesIn(call)...)
		}
	})
	s.eachCall(files, func(f sourceFile, _ string, call *ast.CallExpr, name string) {
		statuses := statusesIn(call)
		if statuses == nil {
			statuses = ofFunction[calledName(call)]
		}
		takesCode := statuses != nil || calledName(call) == "WithReason"
		if name != "" && takesCode {
			use := s.use(name, f)
			use.statuses = append(use.statuses, statuses...)
		}
	})
}

// eachCall visits the calls in functions, and in the values of variables. name is the first code among the arguments.
func (s errorScan) eachCall(files []sourceFile, visit func(f sourceFile, caller string, call *ast.CallExpr, name string)) {
	for _, f := range files {
		for _, declaration := range f.Decls {
			caller := "a variable"
			if function, ok := declaration.(*ast.FuncDecl); ok {
				caller = function.Name.Name
			}
			for n := range ast.Preorder(declaration) {
				call, ok := n.(*ast.CallExpr)
				if !ok {
					continue
				}
				name := ""
				for _, arg := range call.Args {
					if name == "" {
						name = s.nameIn(f, arg)
					}
				}
				visit(f, caller, call, name)
			}
		}
	}
}

// statusesIn returns the pair of statuses among the arguments of a call, or nil.
func statusesIn(call *ast.CallExpr) []statusPair {
	var pair statusPair
	for _, arg := range call.Args {
		if name, ok := strings.CutPrefix(qualified(arg), "http.Status"); ok {
			pair.http = name
		}
		if name, ok := strings.CutPrefix(qualified(arg), "codes."); ok {
			pair.grpc = name
		}
	}
	if pair.http == "" || pair.grpc == "" {
		return nil
	}
	return []statusPair{pair}
}

// qualified returns "package.Name", or "" for other expressions.
func qualified(e ast.Expr) string {
	if selector, ok := e.(*ast.SelectorExpr); ok {
		if x, ok := selector.X.(*ast.Ident); ok {
			return x.Name + "." + selector.Sel.Name
		}
	}
	return ""
}

func calledName(call *ast.CallExpr) string {
	switch function := call.Fun.(type) {
	case *ast.Ident:
		return function.Name
	case *ast.SelectorExpr:
		return function.Sel.Name
	}
	return ""
}
