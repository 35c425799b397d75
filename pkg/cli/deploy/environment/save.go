package environment

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/hyperdapr/dapr/pkg/resource/yamlfile"
	"github.com/hyperdapr/dapr/pkg/system/atomicfile"
	"github.com/hyperdapr/dapr/pkg/text/textfile"
)

// newFile is the text to which the first Save adds the fields.
const newFile = `# Keep this file in Git. It has no secret.

# The values for the project's chart, as for "dapr deploy --values".
values:
`

// field is a top-level field of the file with a single value.
type field struct {
	name  string
	value any
}

// fields returns all but the values, in the order in which Save adds them.
func (c content) fields() []field {
	return []field{
		{"version", c.Version}, {"cluster", c.Cluster}, {"clusterID", c.ClusterID},
		{"namespace", c.Namespace}, {"registry", c.Registry}, {"insecure", c.Insecure},
	}
}

// Save writes the cluster, the namespace and the registry into the file, and reports whether that has changed it. It
// replaces or adds only their lines, so that the user's comments and order stay.
func (e *Environment) Save() (changed bool, err error) {
	wanted := content{
		Version: version, Cluster: e.identity.address, ClusterID: e.identity.id,
		Namespace: e.Namespace, Registry: e.Registry, Insecure: e.Insecure, Values: e.stored.Values,
	}
	changes := slices.DeleteFunc(wanted.fields(), func(f field) bool { return slices.Contains(e.stored.fields(), f) })
	if len(changes) == 0 {
		return false, nil
	}
	raw, err := textfile.ReadRaw(e.File())
	if errors.Is(err, fs.ErrNotExist) {
		raw = []byte(newFile)
	} else if err != nil {
		return false, err
	}
	text, err := textfile.Decode(raw)
	if err != nil {
		return false, fmt.Errorf("%s: %w", e.File(), err)
	}
	for _, change := range changes {
		text = withField(text, change)
	}
	if written, err := parse(e.File(), text); err != nil || !slices.Equal(written.fields(), wanted.fields()) {
		return false, fmt.Errorf("%s cannot be completed: begin each of its top-level fields on a line of its own, without indentation", e.File())
	}
	if bytes.ContainsRune(raw, '\r') {
		text = bytes.ReplaceAll(text, []byte("\n"), []byte("\r\n"))
	}
	if err := os.MkdirAll(e.Dir, 0o755); err != nil {
		return false, err
	}
	if err := atomicfile.WriteFile(e.File(), text, 0o644); err != nil {
		return false, err
	}
	e.stored = wanted
	return true, nil
}

// withField replaces the line of a field. It adds a missing field above the values and their comment, or else at the end.
func withField(text []byte, f field) []byte {
	encoded, _ := yaml.Marshal(map[string]any{f.name: f.value}) // Texts, numbers and booleans cannot fail.
	line := strings.TrimSpace(string(encoded))
	lines := strings.Split(strings.TrimSuffix(string(text), "\n"), "\n")
	if key, value := findField(text, f.name); key != nil {
		lines[key.Line-1] = strings.TrimSpace(line + " " + key.LineComment + value.LineComment)
		return []byte(strings.Join(lines, "\n") + "\n")
	}
	at := len(lines)
	if key, _ := findField(text, "values"); key != nil {
		at = key.Line - 1
		for at > 0 && strings.HasPrefix(lines[at-1], "#") {
			at--
		}
	}
	for at > 0 && lines[at-1] == "" {
		at--
	}
	return []byte(strings.Join(slices.Insert(lines, at, line), "\n") + "\n")
}

// findField returns the nodes of a top-level field, or nil.
func findField(text []byte, name string) (key, value *yaml.Node) {
	documents := yamlfile.Documents(text)
	if len(documents) == 0 || documents[0].Node == nil || documents[0].Node.Kind != yaml.MappingNode {
		return nil, nil
	}
	for pair := range slices.Chunk(documents[0].Node.Content, 2) {
		if strings.EqualFold(pair[0].Value, name) {
			return pair[0], pair[1]
		}
	}
	return nil, nil
}
