// Package secretsfile reads the JSON file of a secret store of the type local.file, for the sidecar
// and for "dapr lint".
package secretsfile

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"github.com/hyperdapr/dapr/pkg/text/textfile"
)

// maxNames limits the bytes of all names. A nested name repeats the keys above it, so the names can be
// far larger than the file.
const maxNames = 32 << 20

// DefaultSeparator joins the keys of nested values, unless the store has another.
const DefaultSeparator = ":"

// Settings says which file holds the secrets, and how its nested values become secrets.
type Settings struct {
	SecretsFile string
	// NestedSeparator joins the keys of nested values. The default is DefaultSeparator.
	NestedSeparator string
	// MultiValued makes each object at the top one secret with several keys.
	MultiValued bool
}

// Read returns the keys and values of each secret. Numbers and booleans are their text as typed, and null is
// empty. Errors never contain a part of a value.
func Read(s Settings) (map[string]map[string]string, error) {
	if s.SecretsFile == "" {
		return nil, errors.New("secretsFile is not set: set it to the path of a JSON file")
	}
	text, err := textfile.Read(s.SecretsFile)
	if err != nil {
		return nil, err
	}
	return Parse(text, s)
}

// Parse is Read for the text of a file. SecretsFile only names it in errors.
func Parse(text []byte, s Settings) (map[string]map[string]string, error) {
	top, err := parse(text)
	if err != nil {
		return nil, fmt.Errorf("%s is no JSON object: %w", s.SecretsFile, err)
	}
	f := flattener{separator: cmp.Or(s.NestedSeparator, DefaultSeparator)}
	secrets := make(map[string]map[string]string)
	if s.MultiValued {
		for name, value := range top {
			secrets[name] = make(map[string]string)
			if !f.members(secrets[name], "", value) {
				f.add(secrets[name], name, value)
			}
		}
	} else {
		values := make(map[string]string)
		f.members(values, "", top)
		for name, value := range values {
			secrets[name] = map[string]string{name: value}
		}
	}
	if f.size > maxNames {
		return nil, fmt.Errorf("%s: the names of the secrets have more than %d MiB: nest them less deeply", s.SecretsFile, maxNames>>20)
	}
	return secrets, nil
}

func parse(text []byte) (top map[string]any, err error) {
	if len(bytes.TrimSpace(text)) == 0 {
		return nil, errors.New("the file is empty; write {} for no secrets")
	}
	// Unlike the decoder, Unmarshal notices text after the object.
	if syntax, ok := errors.AsType[*json.SyntaxError](json.Unmarshal(text, new(json.RawMessage))); ok {
		line := 1 + bytes.Count(text[:max(syntax.Offset-1, 0)], []byte("\n"))
		return nil, fmt.Errorf("check the quotes, commas and brackets in line %d; JSON has no comments", line)
	}
	d := json.NewDecoder(bytes.NewReader(text))
	d.UseNumber()
	if d.Decode(&top) != nil {
		return nil, errors.New(`write the secrets as {"name": "value"}`)
	}
	return top, nil
}

// flattener gives nested values the keys of all levels as their name.
type flattener struct {
	separator string
	size      int // of all names so far
}

// members adds the members of an object or array. It returns false for other values.
func (f *flattener) members(to map[string]string, prefix string, value any) bool {
	switch value := value.(type) {
	case map[string]any:
		// In this order, the key "a:b" always wins over b in a.
		for _, key := range slices.Sorted(maps.Keys(value)) {
			if f.size <= maxNames {
				f.add(to, prefix+key, value[key])
			}
		}
	case []any:
		for i := 0; i < len(value) && f.size <= maxNames; i++ {
			f.add(to, prefix+strconv.Itoa(i), value[i])
		}
	default:
		return false
	}
	return true
}

func (f *flattener) add(to map[string]string, name string, value any) {
	f.size += len(name) + len(f.separator)
	if value == nil {
		value = ""
	}
	if !f.members(to, name+f.separator, value) {
		to[name] = fmt.Sprint(value)
	}
}
