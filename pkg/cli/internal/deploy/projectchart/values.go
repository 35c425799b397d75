package projectchart

import (
	"encoding/json"
	"fmt"

	"github.com/hyperdapr/dapr/pkg/cli/helm"
)

// Values are the chart's values that programs write or read. files/values.yaml describes them all.
type Values struct {
	Images           map[string]string `json:"images,omitempty"`
	Registry         string            `json:"registry,omitempty"`
	ImagePullSecrets []string          `json:"imagePullSecrets,omitempty"`
	Apps             map[string]App    `json:"apps,omitempty"`
	Resources        []Object          `json:"resources,omitempty"`
	Postgres         Server            `json:"postgres,omitzero"`
	Redis            Server            `json:"redis,omitzero"`
}

// Object is a resource as a JSON tree.
type Object = map[string]any

// App is an entry of Values.Apps.
type App struct {
	// Build is a key of Values.Images. Image replaces it.
	Build           string   `json:"build,omitempty"`
	Image           string   `json:"image,omitempty"`
	ImagePullPolicy string   `json:"imagePullPolicy,omitempty"`
	Command         []string `json:"command,omitempty"`
	WorkingDir      string   `json:"workingDir,omitempty"`
	Port            int      `json:"port,omitempty"`
	// AssignedPort also gives the port to Spring Boot and ASP.NET Core, as runner.RunOptions.PortEnv does.
	AssignedPort bool `json:"assignedPort,omitempty"`
	// Service is the type of the app's Service, or "" for none.
	Service  string `json:"service,omitempty"`
	Replicas int    `json:"replicas,omitempty"`
	// Env and Annotations have strings, unless the user has set a number or a boolean.
	Env         map[string]any `json:"env,omitempty"`
	Annotations map[string]any `json:"annotations,omitempty"`
}

// Server is PostgreSQL or Redis.
type Server struct {
	Components []Object `json:"components,omitempty"`
	// ConnectionSecret names the user's own PostgreSQL, and Host the user's own Redis.
	ConnectionSecret string `json:"connectionSecret,omitempty"`
	Host             string `json:"host,omitempty"`
	Image            string `json:"image,omitempty"`
	// MaxMemory is the maxmemory of the bundled Redis, such as 1gb. It is "" unless the user has set it.
	MaxMemory string `json:"maxMemory,omitempty"`
}

// Own returns what names the user's own server, or "".
func (s Server) Own() string { return s.ConnectionSecret + s.Host }

// IsBundled reports whether the release has the server.
func (s Server) IsBundled() bool { return len(s.Components) > 0 && s.Own() == "" }

// Tree returns the values as Helm takes them.
func (v Values) Tree() (tree helm.Values, err error) {
	err = Convert(v, &tree)
	return tree, err
}

// Read returns the known values of a tree.
func Read(tree helm.Values) (v Values, err error) {
	err = Convert(tree, &v)
	return v, err
}

// WithAnyImages returns a copy of the values in which each image that is yet to be built has a placeholder.
func WithAnyImages(tree helm.Values) helm.Values {
	tree = tree.Clone()
	images, _ := tree["images"].(map[string]any) // the schema reports another type
	for name, image := range images {
		if image == "" {
			images[name] = name
		}
	}
	return tree
}

// Convert copies a value into another type with the same JSON form.
func Convert(from, to any) error {
	text, err := json.Marshal(from)
	if err == nil {
		err = json.Unmarshal(text, to)
	}
	if err != nil {
		return fmt.Errorf("values of the chart: %w", err)
	}
	return nil
}
