package resources

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubernetes"
	"github.com/hyperdapr/dapr/pkg/cli/cmdutil"
	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/resource/yamlfile"
	"github.com/hyperdapr/dapr/pkg/text/secrettext"
	"github.com/hyperdapr/dapr/pkg/text/textfile"
)

// NewCmdMCPServers returns the command "dapr mcpservers".
func NewCmdMCPServers(f *cmdutil.Factory) *cobra.Command {
	var dir string
	cmd := newCmd(f, kind{
		plural: "mcpservers",
		about: `List the MCPServer resources in a directory and its subdirectories, or with --kubernetes in a
cluster. JSON and YAML output contains their whole specification.`,
		example:         "  dapr mcpservers --resources-path ./resources\n",
		local:           func(opts *resourcesOptions) error { return showMCPServers(opts, dir) },
		localNamespaces: true,
		headers:         []string{"Namespace", "Name", "TRANSPORT", "URL", "SCOPES", "CREATED", "AGE"},
		createdFormat:   time.DateTime,
		row: func(r kubernetes.Resource, created, age string) []string {
			transport, address := transportOf(r.Spec)
			return []string{r.Namespace, r.Name, transport, secrettext.Mask(address), strings.Join(r.Scopes, ","), created, age}
		},
	})
	cmd.Short = "List the MCP servers in a directory, or in a Kubernetes cluster"
	cmd.Flags().StringVar(&dir, "resources-path", "", "The directory to read without --kubernetes (default ~/.dapr/components)")
	return cmd
}

// transportOf returns the transport of an MCPServer, and its URL or command.
func transportOf(spec map[string]any) (transport, address string) {
	for _, t := range []struct{ name, section, field string }{
		{"streamable_http", "streamableHTTP", "url"}, {"sse", "sse", "url"}, {"stdio", "stdio", "command"},
	} {
		if address, found, _ := unstructured.NestedString(spec, "endpoint", t.section, t.field); found {
			return t.name, address
		}
	}
	return "", ""
}

func showMCPServers(opts *resourcesOptions, dir string) error {
	if dir == "" {
		l, err := opts.Layout()
		if err != nil {
			return err
		}
		dir = l.Components()
	}
	if info, err := os.Stat(dir); errors.Is(err, fs.ErrNotExist) {
		warn(opts, fmt.Errorf("there is no directory %s", dir))
		return show(opts, nil)
	} else if err == nil && !info.IsDir() {
		return fmt.Errorf("%s is not a directory; use the directory that contains it", dir)
	}
	var all []kubernetes.Resource
	// With the separator, the walk follows a link to the directory.
	err := filepath.WalkDir(dir+string(filepath.Separator), func(path string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil, !entry.IsDir():
			return err
		case filepath.Clean(path) != filepath.Clean(dir) && resource.IsForeignFolder(path):
			return fs.SkipDir
		}
		found, err := mcpServersIn(opts, path)
		all = append(all, found...)
		return err
	})
	if err != nil {
		return err
	}
	slices.SortStableFunc(all, func(a, b kubernetes.Resource) int { return strings.Compare(a.Name, b.Name) })
	return show(opts, all)
}

// mcpServersIn reads the files of one directory. A server counts as created when its file was last changed.
func mcpServersIn(opts *resourcesOptions, dir string) (all []kubernetes.Resource, err error) {
	files, _, err := yamlfile.List(dir)
	if err != nil {
		return nil, err
	}
	for _, file := range files {
		text, err := textfile.Read(file)
		if err != nil {
			warn(opts, err)
			continue
		}
		loaded, mistakes := resource.Parse(file, text)
		warn(opts, mistakes)
		for _, server := range resource.Select[*resource.MCPServer](loaded) {
			if opts.name != "" && server.Name() != opts.name || !server.InNamespace(opts.namespace) {
				continue
			}
			r := kubernetes.Resource{Namespace: server.Namespace(), Name: server.Name(), Scopes: server.Scopes}
			info, statErr := os.Stat(file)
			spec, err := json.Marshal(server.Server)
			if err := errors.Join(statErr, err, json.Unmarshal(spec, &r.Spec)); err != nil {
				return nil, err
			}
			r.Created = info.ModTime()
			all = append(all, r)
		}
	}
	return all, nil
}

// warn names what may be the reason why a server is not listed. err may be nil, or join several errors.
func warn(opts *resourcesOptions, err error) {
	if joined, ok := err.(interface{ Unwrap() []error }); ok {
		for _, err := range joined.Unwrap() {
			warn(opts, err)
		}
	} else if e, ok := errors.AsType[*resource.Error](err); err != nil && (!ok || e.Kind == "" || e.Kind == resource.KindMCPServer) {
		opts.Status.Linef(opts.IOStreams.ErrOut, cmdutil.Warning, "%v", err)
	}
}
