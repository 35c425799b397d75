package cmdutil

import (
	"strings"

	"github.com/spf13/pflag"

	"github.com/hyperdapr/dapr/pkg/cli/image"
)

// RegistryFlag defines the flag for the registry that a cluster pulls the image from. byDefault is for its help text.
func RegistryFlag(flags *pflag.FlagSet, p *string, byDefault string) {
	flags.StringVar(p, "image-registry", "", "Registry with path; the cluster pulls the image REGISTRY/dapr:VERSION (default: "+byDefault+")")
}

// Registry checks the value of RegistryFlag.
func Registry(given string) (string, error) {
	registry := strings.TrimSuffix(given, "/")
	switch registry {
	case "docker.io", "ghcr.io":
		return "", FlagErrorf("--image-registry %s: add the path in the registry, such as %s/example", registry, registry)
	}
	if _, err := image.Reference(registry, false); err != nil {
		return "", FlagErrorf("--image-registry: %w", err)
	}
	return registry, nil
}

// VariantFlag defines --image-variant, which existing scripts use.
func VariantFlag(flags *pflag.FlagSet, p *string) {
	flags.StringVar(p, "image-variant", "", "Must be empty: the image has no variants")
}

// CheckVariant checks the value of VariantFlag.
func CheckVariant(variant string) error {
	if variant != "" {
		return FlagErrorf("--image-variant %q: the image has no variants; leave the flag out", variant)
	}
	return nil
}

// CheckVersion returns an error when --runtime-version asks for another version
// than own, the only one that this program can install.
func CheckVersion(wanted, own string) error {
	if wanted = strings.TrimPrefix(wanted, "v"); wanted != "latest" && wanted != own {
		return FlagErrorf("--runtime-version %s: this program installs its own version, %s; run the dapr of version %s", wanted, own, wanted)
	}
	return nil
}
