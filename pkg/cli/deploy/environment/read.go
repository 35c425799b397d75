package environment

import (
	"errors"
	"fmt"
	"io/fs"
	"net/url"
	"path/filepath"

	"go.yaml.in/yaml/v3"

	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/text/textfile"
)

// version is that of the file's format.
const version = 1

// content is an environment's file. Each field may be missing.
type content struct {
	Version   int    `json:"version"`
	Cluster   string `json:"cluster"`
	ClusterID string `json:"clusterID"`
	Namespace string `json:"namespace"`
	Registry  string `json:"registry"`
	Insecure  bool   `json:"insecure"`
	Values    values `json:"values"`
}

// values keeps its node, because the project's chart decides how a value is read.
type values struct{ node *yaml.Node }

// UnmarshalYAML implements yaml.Unmarshaler.
func (v *values) UnmarshalYAML(n *yaml.Node) error {
	if n.Kind != yaml.MappingNode {
		return errors.New(`must be a mapping, with entries such as "name: value"`)
	}
	v.node = n
	return nil
}

// read fills stored. It leaves it empty if there is no file.
func (e *Environment) read() error {
	text, err := textfile.Read(e.File())
	if errors.Is(err, fs.ErrNotExist) {
		return e.checkMisnamed()
	}
	if err != nil {
		return err
	}
	e.stored, err = parse(e.File(), text)
	return err
}

// checkMisnamed refuses a file whose values a deployment would otherwise go without.
func (e *Environment) checkMisnamed() error {
	if misnamed := filepath.Join(e.Dir, "environment.yml"); exists(misnamed) {
		return fmt.Errorf("rename %s to %s", misnamed, FileName)
	}
	return nil
}

// parse returns an error that joins a *resource.Error for each mistake. An unknown field is one, because a setting
// without an effect could send a command to the wrong place.
func parse(file string, text []byte) (c content, err error) {
	document := resource.ReadDocument(file, text, &c)
	if c.Version > version {
		return c, fmt.Errorf("%s has the format %d, and this version of dapr knows only %d: upgrade dapr", file, c.Version, version)
	}
	if c.Version < 0 {
		document.Problem("version", "must be %d", version)
	}
	if c.Cluster != "" && !isAddress(c.Cluster) {
		document.Problem("cluster", `must be the address of an API server, such as https://k8s.example.com:6443; to choose a context, remove the line, and run "dapr deploy" with --context`)
	}
	if c.Cluster == "" && c.ClusterID != "" {
		document.Problem("clusterID", "needs the field cluster; remove both to choose another cluster")
	}
	if c.Namespace != "" && !isName(c.Namespace) {
		document.Problem("namespace", "use up to 63 lowercase letters, digits and inner dashes")
	}
	mistakes := []error{document.Err()}
	for _, warning := range document.Warnings() {
		warning.Harmless = false
		mistakes = append(mistakes, warning)
	}
	return c, errors.Join(mistakes...)
}

func isAddress(text string) bool {
	address, err := url.Parse(text)
	return err == nil && address.Host != "" && address.User == nil
}
