// Command packlicenses writes the licence texts of all modules that the programs link, and of the scripts that they embed.
// Most licences require that every copy of a program contains them:
//
//	go run ./embed/packlicenses -out bin/THIRD_PARTY_LICENSES
package main

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/hyperdapr/dapr/pkg/system/atomicfile"
)

// copies has a directory for each library of the dashboard's page. Its file VERSION has the name and the version.
const copies = "pkg/cli/dashboard/assets/third_party"

func main() {
	if err := run(os.Args[1:], os.Stderr); err != nil {
		fmt.Fprintln(os.Stderr, "packlicenses:", err)
		os.Exit(1)
	}
}

func run(args []string, errOut io.Writer) error {
	flags := flag.NewFlagSet("packlicenses", flag.ContinueOnError)
	flags.SetOutput(errOut)
	out := flags.String("out", "", "file to write (required)")
	if err := flags.Parse(args); err != nil {
		return err
	}
	if *out == "" {
		return errors.New("-out is required")
	}
	texts := make(licences)
	env, err := exec.Command("go", "env", "GOROOT", "GOVERSION").Output()
	if err != nil {
		return fmt.Errorf("find the Go installation: %w", err)
	}
	goroot, version, _ := strings.Cut(strings.TrimSpace(string(env)), "\n")
	if err := texts.add("Go standard library "+version, goroot, goroot); err != nil {
		return err
	}
	if err := texts.addCopies(copies); err != nil {
		return err
	}
	// Some modules are only linked on one system.
	for _, system := range []string{"linux", "darwin", "windows"} {
		packages, err := linkedPackages(system)
		if err != nil {
			return err
		}
		for _, p := range packages {
			if err := texts.add(p.module, p.root, p.dir); err != nil {
				return err
			}
		}
	}
	if err := os.MkdirAll(filepath.Dir(*out), 0o755); err != nil {
		return err
	}
	return atomicfile.WriteFile(*out, texts.format(), 0o644)
}

// linkedPackage is a package of another module. The root is the directory of its module.
type linkedPackage struct{ module, root, dir string }

func linkedPackages(system string) ([]linkedPackage, error) {
	const format = `{{with .Module}}{{if not .Main}}{{with .Replace}}{{.Path}} {{.Version}}{{else}}{{.Path}} {{.Version}}{{end}}	{{.Dir}}	{{$.Dir}}{{end}}{{end}}`
	cmd := exec.Command("go", "list", "-deps", "-f", format, "./cmd/...")
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0", "GOOS="+system, "GOARCH=amd64")
	cmd.Stderr = os.Stderr
	list, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("list the linked packages: %w", err)
	}
	var all []linkedPackage
	for line := range strings.Lines(string(list)) {
		if columns := strings.Split(strings.TrimSpace(line), "\t"); len(columns) == 3 {
			all = append(all, linkedPackage{columns[0], columns[1], columns[2]})
		}
	}
	return all, nil
}

// licences maps each text to the modules that it applies to.
type licences map[string]map[string]bool

var licenceFile = regexp.MustCompile(`(?i)^(licen[sc]es?|copying|copyright|notice)([-._].*)?$`)

// add adds the texts in dir and its parents up to root. It returns an error if there are
// none.
func (l licences) add(module, root, dir string) error {
	found := false
	for {
		entries, err := os.ReadDir(dir)
		if err != nil {
			return err
		}
		for _, e := range entries {
			if e.IsDir() || filepath.Ext(e.Name()) == ".go" || !licenceFile.MatchString(e.Name()) {
				continue
			}
			text, err := os.ReadFile(filepath.Join(dir, e.Name()))
			if err != nil {
				return err
			}
			key := strings.TrimSpace(strings.ReplaceAll(string(text), "\r\n", "\n"))
			if l[key] == nil {
				l[key] = make(map[string]bool)
			}
			l[key][module] = true
			found = true
		}
		if dir == root || len(dir) <= len(root) {
			break
		}
		dir = filepath.Dir(dir)
	}
	if !found {
		return fmt.Errorf("%s has no licence file in %s", module, root)
	}
	return nil
}

// addCopies adds the texts of the libraries in a directory such as copies.
func (l licences) addCopies(directory string) error {
	entries, err := os.ReadDir(directory)
	if err != nil {
		return err
	}
	for _, e := range entries {
		dir := filepath.Join(directory, e.Name())
		name, err := os.ReadFile(filepath.Join(dir, "VERSION"))
		if err != nil {
			return err
		}
		if err := l.add(strings.TrimSpace(string(name)), dir, dir); err != nil {
			return err
		}
	}
	return nil
}

// format returns all texts, each after the names of its modules.
func (l licences) format() []byte {
	var sections []string
	for text, modules := range l {
		sections = append(sections, strings.Join(slices.Sorted(maps.Keys(modules)), "\n")+"\n\n"+text+"\n")
	}
	slices.Sort(sections)
	line := "\n" + strings.Repeat("=", 80) + "\n\n"
	return []byte("Dapr contains the modules below. Each list of modules is followed by their licence.\n" + line + strings.Join(sections, line))
}
