package version

import (
	"regexp"
	"strings"

	"github.com/hyperdapr/dapr/pkg/protocol/capability"
	"github.com/hyperdapr/dapr/pkg/system/version"
)

// jsonVersions is the output of --output json.
type jsonVersions struct {
	// VS Code's Dapr extension reads CLI and Runtime. It needs at least 1.10 in both, or "edge" in CLI.
	CLI          string `json:"Cli version"`
	Runtime      string `json:"Runtime version"`
	ControlPlane string `json:"Control plane version,omitempty"`
	// The versions of this project, as in the text output.
	OwnCLI     string `json:"Cli implementation version"`
	OwnRuntime string `json:"Runtime implementation version"`
}

// asJSON changes only the versions that the extension would reject, because scripts read them too.
func (v versions) asJSON() jsonVersions {
	out := jsonVersions{CLI: v.CLI, Runtime: v.Runtime, ControlPlane: v.ControlPlane, OwnCLI: v.CLI, OwnRuntime: v.Runtime}
	if v.CLI != "edge" {
		out.CLI = forExtension(v.CLI)
	}
	if v.Runtime != "n/a" {
		out.Runtime = forExtension(v.Runtime)
	}
	return out
}

// forExtension returns a version from 1.10 on unchanged. Any other becomes the build metadata of the protocol's
// version, as in "1.19.0+edge", so that different builds still differ.
func forExtension(own string) string {
	if version.Newer(own, "1.10.0-0") {
		return own
	}
	identifiers := regexp.MustCompile(`[0-9A-Za-z-]+`).FindAllString(own, -1)
	if len(identifiers) == 0 {
		return own
	}
	return capability.DaprRelease + "+" + strings.Join(identifiers, ".")
}
