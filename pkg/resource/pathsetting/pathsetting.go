// Package pathsetting knows which settings of components have paths, and what these mean. The sidecar and the CLI both
// use it, so that they find the same files.
package pathsetting

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"

	"github.com/hyperdapr/dapr/pkg/resource/catalog"
	"github.com/hyperdapr/dapr/pkg/system/environ"
)

// Path is a path in a setting.
type Path struct {
	Name string
	Need Need
	// MayBeSecret says that the setting also takes other values, such as a key, so a message must be careful with Name.
	MayBeSecret bool
}

// In returns the paths in the value of a setting.
func In(typ, name, value string) (paths []Path) {
	if r := find(typ, name); r != nil {
		r.replace(value, func(path string) string {
			paths = append(paths, Path{Name: path, Need: r.need, MayBeSecret: r.edit != nil && r.need == File})
			return path
		})
	}
	return paths
}

// Base has the directories that the paths of a sidecar start from.
type Base struct {
	// Home is the home directory, or "" if the environment names none.
	Home string
	// Dir is the working directory. Empty means that of this process.
	Dir string
}

// ErrNoHome is wrapped by the error for a path that begins with ~ if Base.Home is empty.
var ErrNoHome = errors.New("the environment names no home directory")

// Resolve returns the value of a setting for its driver: a path that begins with ~ is in the home directory. It rejects
// the address of a server as the path of a SQLite database.
//
// Sidecars of earlier releases took both for relative paths. So if such a path exists, it stays in use, and the warning
// says how to move it. Neither the warning nor the error has the value, which may contain a password.
func (b Base) Resolve(typ, name, value string) (resolved, warning string, err error) {
	r := find(typ, name)
	if r == nil {
		return value, "", nil
	}
	isAddress := strings.HasSuffix(catalog.Canonical(typ), ".sqlite") && isServerAddress(value)
	resolved = r.replace(value, func(path string) string {
		switch {
		case isAddress && b.exists(path):
			warning = fmt.Sprintf("%s is a URL or the address of a server, but %s uses it as the path of a file below %s, which has the data; "+
				"move that file and write its path, or move the data to the server and change the type", name, typ, b.abs("."))
		case !startsAtHome(path):
		case b.exists(path):
			warning = fmt.Sprintf("%s uses %s instead of the home directory, because that path exists; "+
				"stop the app and move its content to the home directory, or begin the path with ./~ to keep it", name, b.abs("~"))
		case b.Home == "":
			err = fmt.Errorf("%s begins with ~, but %w: set %s, or write the whole path", name, ErrNoHome, environ.HomeVariable(runtime.GOOS))
		default:
			return filepath.Join(b.Home, path[len("~"):])
		}
		return path
	})
	if isAddress && warning == "" {
		err = fmt.Errorf("%s is a URL or the address of a server, but %s needs the path of a file, such as data.db: write a path, or change the type to that of the server", name, typ)
	}
	return resolved, warning, err
}

// ResolveAll applies Resolve to all settings of a component, in place.
func (b Base) ResolveAll(typ string, settings map[string]string) (warnings []string, err error) {
	for _, name := range slices.Sorted(maps.Keys(settings)) {
		resolved, warning, err := b.Resolve(typ, name, settings[name])
		if err != nil {
			return nil, err
		}
		if warning != "" {
			warnings = append(warnings, warning)
		}
		settings[name] = resolved
	}
	return warnings, nil
}

// Texts returns those values in the configuration of a name resolution that are texts, and so may have paths.
func Texts(configuration map[string]any) map[string]string {
	texts := make(map[string]string)
	for name, value := range configuration {
		if text, ok := value.(string); ok {
			texts[name] = text
		}
	}
	return texts
}

// SecretsFile returns the path by which this process opens the secretsFile of a secretstores.local.file.
func (b Base) SecretsFile(value string) string {
	path, _, _ := b.Resolve("secretstores.local.file", "secretsFile", value) // an error leaves the value as it is
	if filepath.IsAbs(path) {
		return path
	}
	return filepath.Join(b.Dir, path)
}

// serverAddress matches a URL, also one of JDBC, a data source of MySQL, HOST:PORT, and the keywords of PostgreSQL and
// ADO.NET. A scheme has two letters or more, unlike a drive of Windows.
var serverAddress = regexp.MustCompile(`(?i)^\s*(?:` + strings.Join([]string{
	`(?:jdbc:)?[a-z][a-z0-9+.-]+://`,
	`(?:.*@)?(?:tcp|unix)\(.*\)/`,
	`[a-z0-9.-]{2,}:[0-9]{2,5}\s*$`,
	`(?:host|hostaddr|port|dbname|user|password|sslmode|service|server|address|data source|database|user id|uid|driver)\s*=`,
}, "|") + `)`)

func isServerAddress(value string) bool {
	return serverAddress.MatchString(value) && !strings.HasPrefix(strings.ToLower(strings.TrimSpace(value)), "file:")
}

func startsAtHome(path string) bool {
	return path == "~" || strings.HasPrefix(filepath.ToSlash(path), "~/")
}

func (b Base) exists(relative string) bool {
	_, err := os.Lstat(filepath.Join(b.Dir, relative))
	return err == nil
}

func (b Base) abs(relative string) string {
	path := filepath.Join(b.Dir, relative)
	if abs, err := filepath.Abs(path); err == nil {
		return abs
	}
	return path
}
