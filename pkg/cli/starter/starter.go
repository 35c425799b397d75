// Package starter writes the projects of "dapr new".
package starter

import (
	"embed"
	"fmt"
	"io/fs"
	"path"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/hyperdapr/dapr/pkg/cli/daprtest/testsetup"
)

// templates has the projects under the name "shop". The underscore hides their Go files from this module, and go.mod is
// called go.mod.txt because another module cannot be embedded.
//
//go:embed all:_templates
var templates embed.FS

var (
	// validName is what shells, npm, Go, Maven and Kubernetes all accept.
	validName = regexp.MustCompile(`^[a-z]([a-z0-9-]{0,61}[a-z0-9])?$`)
	// reservedName matches the devices of Windows, and the elements with a meaning in Go's import paths.
	reservedName = regexp.MustCompile(`^(con|prn|aux|nul|com\d|lpt\d|vendor|v\d+)$`)
	// ownName matches where a template names its project. Java's package and C#'s namespace stay as they are.
	ownName = regexp.MustCompile(`(^# |name: |"name": "|example\.com/|com\.example\.)shop\b`)
	// forWindows changes the commands that run Python.
	forWindows = strings.NewReplacer("[python3,", "[python,", "/.venv/bin/python", `\.venv\Scripts\python`, ".venv/bin/python", ".venv/Scripts/python.exe")
)

// Project is a new project, whose directory has its name.
type Project struct {
	// Language is a title such as "C#", and Needs the oldest toolchain, such as ".NET 10".
	Language, Needs string
	// Commands work in the parent of the project's directory.
	Commands Commands

	// files has the texts by their paths.
	files map[string]string
}

// Commands start the apps, place an order and run the tests. They need no quotes, which differ between shells.
type Commands struct {
	Run, Order, Test string
}

// New returns the project in one of Languages, for an operating system such as "windows". It writes nothing.
func New(name, languageName, system string) (*Project, error) {
	l, known := languages[languageName]
	switch {
	case !known:
		return nil, fmt.Errorf("there is no project for %q: use one of %s", languageName, strings.Join(Languages(), ", "))
	case !validName.MatchString(name):
		return nil, fmt.Errorf(`%q is not a valid name: use up to 63 lowercase letters, digits and inner dashes, and begin with a letter, as in "my-shop"`, name)
	case reservedName.MatchString(name):
		return nil, fmt.Errorf("the name %q is reserved by Windows or Go: choose another", name)
	}

	p := &Project{Language: l.title, Needs: l.needs, Commands: l.commands(name, system), files: map[string]string{}}
	for _, dir := range []string{"common", languageName} {
		if err := p.addTemplates("_templates/"+dir, name, system); err != nil {
			return nil, err
		}
	}
	readme := filepath.Join(name, "README.md")
	inside := l.commands(".", system)
	p.files[readme] = strings.Replace(p.files[readme], "COMMANDS", inside.Run+"\n"+inside.Order+"\n"+inside.Test, 1)

	setup, err := testsetup.New(l.runner, filepath.Join(name, l.testDir))
	if err != nil {
		return nil, err
	}
	p.files[setup.Path] = setup.Text
	return p, nil
}

// Dockerfile returns the text of that file in a project of one of Languages.
func Dockerfile(language string) string {
	text, _ := templates.ReadFile("_templates/" + language + "/Dockerfile") // fails only for another language
	return strings.ReplaceAll(string(text), "\r\n", "\n")
}

func (p *Project) addTemplates(root, name, system string) error {
	return fs.WalkDir(templates, root, func(file string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		template, err := templates.ReadFile(file)
		if err != nil {
			return err
		}
		text := strings.ReplaceAll(string(template), "\r\n", "\n") // Git may have converted them on Windows.
		target := strings.Replace(strings.TrimPrefix(file, root), "go.mod.txt", "go.mod", 1)
		p.files[filepath.Join(name, target)] = forSystem(system, ownName.ReplaceAllString(text, "${1}"+name))
		return nil
	})
}

func (l language) commands(dir, system string) Commands {
	return Commands{
		Run:   "dapr run -f " + dir,
		Order: "dapr invoke -a orders -m orders -f " + path.Join(dir, "order.json"),
		Test:  forSystem(system, strings.ReplaceAll(l.testCommand, "DIR", dir)),
	}
}

func forSystem(system, text string) string {
	if system == "windows" {
		return forWindows.Replace(text)
	}
	return text
}
