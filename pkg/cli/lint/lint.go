// Package lint finds mistakes in resource files and run files. It starts nothing and needs no network. Only
// AddRejectedValues runs daprd.
package lint

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"

	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/resource/catalog"
	"github.com/hyperdapr/dapr/pkg/resource/defaults"
	"github.com/hyperdapr/dapr/pkg/resource/pathsetting"
	"github.com/hyperdapr/dapr/pkg/resource/resourcecheck"
)

// Result is what Check has found.
type Result struct {
	// Files is the number of resource files and run files.
	Files int
	// Resources is the number of resources that could be read.
	Resources int
	// Read has these resources.
	Read []resource.Resource
	// Mistakes are sorted by file and line. The harmless ones do not keep a sidecar from using the resource.
	Mistakes []*resource.Error
	// Environments has those whose files are among the paths. Only their resources are checked.
	Environments []Environment
}

// add adds each mistake of a joined error. Those that name no file are about the one with the path.
func (r *Result) add(path string, err error) {
	if err == nil {
		return
	}
	if joined, ok := err.(interface{ Unwrap() []error }); ok {
		for _, e := range joined.Unwrap() {
			r.add(path, e)
		}
		return
	}
	mistake := &resource.Error{File: path, Message: err.Error()}
	errors.As(err, &mistake)
	r.Mistakes = append(r.Mistakes, mistake)
}

// Check reads files, and directories with their subdirectories. In directories, it ignores files that are neither
// resource files nor run files. It also reads the resources and the Configurations that run files refer to. env has the
// environment of the sidecars as NAME=VALUE, which Check inserts into Configurations with that of their run files. home
// is the directory that "~/" means. The error says that a path cannot be read.
func Check(env, paths []string, home string) (*Result, error) {
	return checkAll(env, paths, home, false)
}

// CheckForCluster is Check for resources that are all meant for Kubernetes. Otherwise, only the manifests around a
// resource show that.
func CheckForCluster(env, paths []string, home string) (*Result, error) {
	return checkAll(env, paths, home, true)
}

func checkAll(env, paths []string, home string, allForCluster bool) (*Result, error) {
	c := checker{
		env: env, home: home, byPlace: make(map[string]*file), walked: make(map[string]bool), realPaths: make(map[string]string),
		byName: make(map[string][]resource.Resource), secrets: make(map[secretsKey]secretsFile),
		allForCluster: allForCluster, kustomized: make(map[string]bool),
	}
	if err := c.read(paths); err != nil {
		return nil, err
	}
	for _, r := range c.resources {
		c.byName[r.Head().Name()] = append(c.byName[r.Head().Name()], r)
	}
	for _, r := range c.resources {
		c.checkResource(r)
	}
	c.result.Mistakes = append(c.result.Mistakes, resourcecheck.Check(c.project())...)
	slices.SortStableFunc(c.result.Mistakes, func(a, b *resource.Error) int {
		if by := strings.Compare(a.File, b.File); by != 0 {
			return by
		}
		return a.Line - b.Line
	})
	seen := make(map[resource.Error]bool)
	c.result.Mistakes = slices.DeleteFunc(c.result.Mistakes, func(m *resource.Error) bool {
		repeated := seen[*m]
		seen[*m] = true
		return repeated
	})
	c.result.Resources = len(c.resources)
	c.result.Read = c.resources
	return &c.result, nil
}

type checker struct {
	env       []string
	home      string
	result    Result
	resources []resource.Resource
	byName    map[string][]resource.Resource
	secrets   map[secretsKey]secretsFile

	files     []*file
	byPlace   map[string]*file
	walked    map[string]bool
	realPaths map[string]string

	// These come from the run files.
	uses           []use
	resourcesPaths []string

	// These tell which resources are meant for a cluster. kustomized has real paths.
	allForCluster bool
	workloads     []workload
	kustomized    map[string]bool
}

// use says which resources an app of a run file loads.
type use struct {
	app string
	// dir is the working directory of the sidecar.
	dir string
	// inProject says that dir is the directory of an isolated run file.
	inProject bool
	dirs      []string
	// config is the real path of the Configuration, or empty.
	config string
	// protocol is that of the app's port.
	protocol string
	noPort   bool
}

// project returns what the checks need that lint shares with the sidecar. Those of this package need the files.
func (c *checker) project() resourcecheck.Project {
	p := resourcecheck.Project{Resources: c.resources, ForCluster: c.forCluster}
	for _, u := range c.uses {
		loads := func(h *resource.Header) bool {
			if h.Kind == resource.KindConfiguration {
				return u.config == realPath(h.Source.File)
			}
			return c.loads(u, h)
		}
		p.Apps = append(p.Apps, &resourcecheck.App{ID: u.app, Loads: loads, HasPaths: len(u.dirs) > 0, Protocol: u.protocol, NoPort: u.noPort})
	}
	return p
}

// loads reports whether the app loads the resource.
func (c *checker) loads(u use, h *resource.Header) bool {
	return h.InScope(u.app) && slices.Contains(u.dirs, c.dirOf(h.Source.File))
}

// together reports whether a sidecar that loads the directory of one resource also loads that of the other.
func (c *checker) together(a, b *resource.Header) bool {
	return filepath.Dir(a.Source.File) == filepath.Dir(b.Source.File) ||
		slices.ContainsFunc(c.uses, func(u use) bool { return c.loads(u, a) && c.loads(u, b) })
}

func (c *checker) checkResource(r resource.Resource) {
	h := r.Head()
	c.result.Mistakes = append(c.result.Mistakes, h.Warnings...)
	for _, other := range c.byName[h.Name()] {
		if other == r || h.Kind == resource.KindConfiguration { // an app names its Configuration by the file
			break
		}
		if o := other.Head(); c.sameName(h, o) {
			c.problem(h, "metadata.name", "another %s is also named %q, at %s; rename one of them", h.Kind, h.Name(), o.At("metadata.name"))
			break
		}
	}
	switch r := r.(type) {
	case *resource.Component:
		c.checkComponent(r)
	case *resource.MCPServer:
		c.checkMCPServer(r)
	case *resource.Configuration:
		c.checkResolverPaths(r)
	}
}

// sameName reports whether an app could see two resources with the same name.
func (c *checker) sameName(a, b *resource.Header) bool {
	oneYields := defaults.IsFile(a.Source.File) || defaults.IsFile(b.Source.File)
	return !oneYields && a.Kind == b.Kind && a.Name() == b.Name() && c.together(a, b) &&
		(a.InNamespace(b.Namespace()) || b.InNamespace(a.Namespace())) &&
		(len(a.Scopes) == 0 || len(b.Scopes) == 0 || slices.ContainsFunc(a.Scopes, b.InScope))
}

func (c *checker) checkComponent(component *resource.Component) {
	if mistake := catalog.CheckType(component); mistake != nil && !mistake.Harmless && !component.Spec.IgnoreErrors {
		return // package resourcecheck reports it
	}
	c.checkPaths(component)
	_, isOfEnvironment := environmentOf(component.Source.File)
	switch {
	case isOfEnvironment: // A deployment replaces a local store, or refuses it.
	case c.forCluster(component.Head()):
		c.checkPodStorage(component)
	default:
		c.checkStoreIsNamed(component)
	}
	if name := component.SecretStore(""); name != "" && name != "kubernetes" {
		refs := make(map[string]resource.SecretKeyRef)
		for i, item := range component.Spec.Metadata {
			if item.SecretKeyRef != nil && item.Value == nil && item.EnvRef == "" {
				refs[fmt.Sprintf("spec.metadata[%d].secretKeyRef", i)] = *item.SecretKeyRef
			}
		}
		c.checkSecrets(component.Head(), name, "auth.secretStore", refs)
	}
}

// checkSecrets checks that the secret store that a field names exists and, if it is a file, that it has the secrets of
// refs, whose keys are fields. A missing secret is a warning, because it can be added where the app runs.
func (c *checker) checkSecrets(h *resource.Header, name, field string, refs map[string]resource.SecretKeyRef) {
	var store *resource.Component
	for _, other := range resource.Select[*resource.Component](c.byName[name]) {
		if strings.HasPrefix(other.Spec.Type, "secretstores.") && (store == nil || c.together(h, other.Head())) {
			store = other
		}
	}
	if store == nil {
		c.problem(h, field, "there is no secret store %q: add a component of a type \"secretstores.…\" with this name", name)
		return
	}
	_, isOfEnvironment := environmentOf(h.Source.File) // Its secrets are in its cluster.
	if isOfEnvironment || !strings.EqualFold(store.Spec.Type, "secretstores.local.file") {
		return
	}
	var dirs []string
	for _, u := range c.uses {
		if c.loads(u, h) && c.loads(u, store.Head()) {
			dirs = append(dirs, short(u.dir))
		}
	}
	if len(dirs) == 0 {
		dirs = []string{"."}
	}
	for _, dir := range dirs {
		c.checkMountedSecrets(h, store, dir, refs)
		c.warnOfMissing(h, name, c.secretsOf(store, dir), refs, "")
	}
}

type secretsKey struct {
	store *resource.Component
	dir   string
}

// secretsOf returns the secrets of a store for a sidecar whose working directory is dir. It returns nil if the file of the
// store cannot be read.
func (c *checker) secretsOf(store *resource.Component, dir string) secretsFile {
	key := secretsKey{store, dir}
	if secrets, read := c.secrets[key]; read {
		return secrets
	}
	moved := *store
	moved.Spec.Metadata = slices.Clone(store.Spec.Metadata)
	for i, p := range moved.Spec.Metadata {
		if strings.EqualFold(p.Name, "secretsFile") && p.Value != nil {
			moved.Spec.Metadata[i].Value = new(resource.Value(pathsetting.Base{Home: c.home, Dir: dir}.SecretsFile(string(*p.Value))))
		}
	}
	secrets, err := readSecrets(&moved)
	if err != nil && !errors.Is(err, fs.ErrNotExist) { // checkPaths reports that
		c.warning(store.Head(), "spec.metadata", "the secrets cannot be checked: %v", err)
	}
	c.secrets[key] = secrets
	return secrets
}

// problem adds a mistake, and warning a harmless one.
func (c *checker) problem(h *resource.Header, field, format string, args ...any) {
	c.found(h, field, false, format, args)
}

func (c *checker) warning(h *resource.Header, field, format string, args ...any) {
	c.found(h, field, true, format, args)
}

func (c *checker) found(h *resource.Header, field string, harmless bool, format string, args []any) {
	at := h.At(field)
	c.result.Mistakes = append(c.result.Mistakes, &resource.Error{
		File: at.File, Line: at.Line, Kind: h.Kind, Name: h.Name(), Field: field, Message: fmt.Sprintf(format, args...), Harmless: harmless,
	})
}
