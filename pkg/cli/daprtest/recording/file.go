package recording

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"reflect"
	"regexp"
	"strings"

	"go.yaml.in/yaml/v3"
	"golang.org/x/net/http/httpguts"

	"github.com/hyperdapr/dapr/pkg/protocol/testapi"
)

const (
	// version is the format version of recording files.
	version = 1
	// maxIndented limits indented JSON, in bytes, so that indentation does not make a file too large.
	maxIndented = 1 << 20
)

// file has one request and its responses.
type file struct {
	Version int `yaml:"version"`
	// Name identifies the model, the MCPServer or the HTTPEndpoint.
	Name      string           `yaml:"name"`
	Request   testapi.Question `yaml:"request"`
	Responses []response       `yaml:"responses"`
}

// response is a Response as a file has it.
type response struct {
	// Environment is the name of the environment that has got the response, or is empty.
	Environment      string `yaml:"environment,omitempty"`
	testapi.Response `yaml:",inline"`
	// JSON replaces a Body of compact JSON. It is indented, and is sent without that.
	JSON string `yaml:"json,omitempty"`
}

// readable returns the form of r in a file.
func readable(environment string, r testapi.Response) response {
	var indented bytes.Buffer
	out := response{Environment: environment, Response: r}
	text := strings.TrimSuffix(r.Body, "\n")
	isCompact := strings.ContainsAny(text, "{[") && compact(text) == text
	if isCompact && json.Indent(&indented, []byte(text), "", "  ") == nil && indented.Len() <= maxIndented {
		out.Body, out.JSON = "", indented.String()+r.Body[len(text):]
	}
	return out
}

// sent is the reverse of readable.
func (r response) sent() testapi.Response {
	if r.JSON != "" {
		r.Body = compact(r.JSON)
		if strings.HasSuffix(r.JSON, "\n") {
			r.Body += "\n"
		}
	}
	return r.Response
}

// compact returns JSON without its spaces, or "" for another text.
func compact(text string) string {
	var b bytes.Buffer
	if json.Compact(&b, []byte(text)) != nil {
		return ""
	}
	return b.String()
}

// failed reports whether the response says more about the server or the credentials than about the request.
func (r response) failed() bool {
	switch r.Status {
	case http.StatusUnauthorized, http.StatusForbidden, http.StatusRequestTimeout, http.StatusTooManyRequests:
		return true
	}
	var result struct{ IsError bool }
	_ = json.Unmarshal([]byte(r.sent().Body), &result) // only the result of a tool has this field
	return r.Status >= http.StatusInternalServerError || r.Error != "" || result.IsError
}

// parse reads the text of a file.
func parse(text []byte) (f file, _ error) {
	var head struct{ Version int }
	switch err := yaml.Unmarshal(text, &head); {
	case err != nil:
		return f, err
	case head.Version > version:
		return f, fmt.Errorf("it has the version %d, which only a newer dapr can read", head.Version)
	case head.Version != version:
		return f, fmt.Errorf("it lacks the line \"version: %d\"", version)
	}
	decoder := yaml.NewDecoder(bytes.NewReader(text))
	decoder.KnownFields(true)
	if err := decoder.Decode(&f); err != nil {
		return f, err
	}
	var more any
	if err := decoder.Decode(&more); more != nil || err != nil && !errors.Is(err, io.EOF) {
		return f, errors.New("it has more than one document")
	}
	q := f.Request
	if f.Name == "" || len(f.Responses) == 0 || reflect.ValueOf(q).IsZero() {
		return f, errors.New("it needs a name, a request and responses")
	}
	for i, r := range f.Responses {
		if err := r.check(q); err != nil {
			return f, fmt.Errorf("responses[%d]: %w", i, err)
		}
	}
	return f, nil
}

func (r response) check(q testapi.Question) error {
	switch {
	case r.JSON != "" && (r.Body != "" || !json.Valid([]byte(r.JSON))):
		return errors.New("json must be valid JSON, and excludes body")
	case (q.Verb != "" || r.Status != 0) && (r.Status < 200 || r.Status > 999):
		return fmt.Errorf("the status %d is not one of HTTP", r.Status)
	case (q.ListTools || q.Tool != "") && !strings.HasPrefix(compact(r.sent().Body), "{"):
		return errors.New("the result of an MCP server must be a JSON object")
	}
	for name, value := range r.Headers {
		if !httpguts.ValidHeaderFieldName(name) || !httpguts.ValidHeaderFieldValue(value) {
			return fmt.Errorf("the header %.100q has a character that HTTP does not allow", name)
		}
	}
	return nil
}

// encode returns the text of a file.
func (f file) encode() ([]byte, error) {
	var b bytes.Buffer
	encoder := yaml.NewEncoder(&b)
	encoder.SetIndent(2)
	if encoder.Encode(f) == nil && encoder.Close() == nil {
		if again, err := parse(b.Bytes()); err == nil && reflect.DeepEqual(again, f) {
			return b.Bytes(), nil
		}
	}
	// The library's blocks lose the white space with which some texts begin. The flow style quotes them.
	text, err := yaml.Marshal(struct {
		F file `yaml:"f,flow"`
	}{f})
	if err != nil {
		return nil, err
	}
	text = bytes.TrimPrefix(text, []byte("f: "))
	_, err = parse(text)
	return text, err
}

// pathOf returns the place of a new file in the directory. Its first part is only for people.
func pathOf(name string, q testapi.Question, lines []string) string {
	about := q.Verb + " " + q.Method + q.Tool
	if q.ListTools {
		about = "list tools"
	} else if len(q.Messages) > 0 {
		about = q.Messages[len(q.Messages)-1].Content
	}
	hash := sha256.Sum256([]byte(name + "\n" + strings.Join(lines, "\n")))
	return filepath.Join(slug(name), fmt.Sprintf("%s-%x.yaml", slug(about), hash[:6]))
}

// slug returns a short name that every file system allows.
func slug(text string) string {
	words := regexp.MustCompile(`[a-z0-9]+`).FindAllString(strings.ToLower(text), 6)
	name := strings.Join(words, "-")
	if regexp.MustCompile(`^(|con|prn|aux|nul|com\d|lpt\d)$`).MatchString(name) { // Windows reserves these
		name += "_"
	}
	return name[:min(len(name), 40)]
}
