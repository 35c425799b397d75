package export

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/hyperdapr/dapr/pkg/cli/deploy/projectchart"
	"github.com/hyperdapr/dapr/pkg/text/envfile"
	"github.com/hyperdapr/dapr/pkg/text/textfile"
)

const (
	// envName is the file from which Compose reads the generated passwords and tokens.
	envName = ".env"
	// TokenVariable has the token of the published sidecars in that file. Commands with --sidecars read the same variable.
	TokenVariable = "DAPR_API_TOKEN"
	// secretPrefix begins the variables that stand for the user's Secrets with tokens.
	secretPrefix = "SECRET_"
)

// dotEnv is the file envName. An export only adds lines to it, because the user may have changed or added others.
type dotEnv struct {
	text      string
	variables map[string]string
}

// value returns that of a variable, which it generates if the file lacks it.
func (e *dotEnv) value(name string) string {
	if e.variables[name] == "" {
		e.variables[name] = rand.Text()
		e.text = withLine(e.text, name+"="+e.variables[name])
	}
	return e.variables[name]
}

// use returns Compose's reference to a variable, which it generates if the file lacks it.
func (e *dotEnv) use(name string) string {
	e.value(name)
	return "${" + name + ":?write it into " + envName + "}"
}

func (e *dotEnv) file() File { return File{Content: []byte(e.text), Private: true, Shared: true} }

func withLine(text, line string) string {
	if text != "" && !strings.HasSuffix(text, "\n") {
		text += "\n"
	}
	return text + line + "\n"
}

// readVariables returns the text and the variables of a file, both of which are empty after an error.
func readVariables(path string) (text string, variables map[string]string, err error) {
	variables = map[string]string{}
	content, err := textfile.Read(path)
	if err != nil {
		return "", variables, err
	}
	text = string(content)
	if _, err := envfile.Parse(text, func(string) (string, bool) { return "", false }, variables); err != nil {
		return "", map[string]string{}, fmt.Errorf("%s: %w", path, err)
	}
	return text, variables, nil
}

func (t *translator) readEnv() {
	path := filepath.Join(t.Dir, envName)
	text, variables, err := readVariables(path)
	t.env = &dotEnv{text: text, variables: variables}
	hasRun := len(t.Slots) > 0
	isMissing := errors.Is(err, fs.ErrNotExist)
	switch {
	case isMissing && hasRun:
		t.refuse("%s is missing, which has the passwords and tokens of the last export: restore it. If it is lost, or the project has never run on this machine, "+
			"create an empty one. The export then generates new ones, and the volumes keep their data", path)
	case !isMissing && err != nil:
		t.check(err)
	case !hasRun && slices.ContainsFunc(slices.Collect(maps.Keys(variables)), isForeign):
		t.refuse("%s is a file of your own, which Git or an app may read, so it must not get the passwords: export into another directory", path)
	}
}

// isForeign reports whether no export would write or read a variable.
func isForeign(name string) bool {
	isPassword := slices.ContainsFunc(projectchart.Passwords(), func(p projectchart.Password) bool { return p.Variable == name })
	return !isPassword && name != TokenVariable && name != "DAPR_IMAGE" && !strings.HasPrefix(name, secretPrefix)
}

var notInVariable = regexp.MustCompile(`[^A-Z0-9]`)

// generated returns the reference to the variable that stands for a key of a Secret.
func (t *translator) generated(secret, key string) string {
	for _, password := range projectchart.Passwords() {
		if secret == projectchart.PasswordsSecret(t.Project.Name) && key == password.Key {
			return t.env.use(password.Variable)
		}
	}
	return t.env.use(secretPrefix + notInVariable.ReplaceAllString(strings.ToUpper(secret+"_"+key), "_"))
}

// addGitIgnore keeps the secrets out of Git, also if the directory has a .gitignore of the user's.
func (t *translator) addGitIgnore() {
	const name = ".gitignore"
	content, err := textfile.ReadRaw(filepath.Join(t.Dir, name))
	if !errors.Is(err, fs.ErrNotExist) {
		t.check(err)
	}
	text := string(content)
	if strings.Contains(text, "\x00") {
		t.refuse("Git cannot read %s, because it is in UTF-16: save it as UTF-8", filepath.Join(t.Dir, name))
	}
	for _, line := range []string{envName, privateDir + "/"} {
		// A later exception, such as !.env, would win over the line.
		lines := strings.Split(strings.ReplaceAll(text, "\r\n", "\n"), "\n")
		at := lastIndex(lines, line)
		if at < 0 || slices.ContainsFunc(lines[at:], func(later string) bool { return strings.HasPrefix(later, "!") }) {
			text = withLine(text, line)
		}
	}
	t.files[name] = File{Content: []byte(text), Shared: true}
}

func lastIndex(lines []string, line string) int {
	for i, candidate := range slices.Backward(lines) {
		if candidate == line {
			return i
		}
	}
	return -1
}
