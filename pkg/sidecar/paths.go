package sidecar

import (
	"maps"
	"runtime"

	"github.com/hyperdapr/dapr/pkg/resource/pathsetting"
	"github.com/hyperdapr/dapr/pkg/system/environ"
)

// resolvePaths replaces the paths in the settings of a type by those that its driver opens. owner starts the warnings.
func (s *Sidecar) resolvePaths(owner, typ string, settings map[string]string) error {
	base := pathsetting.Base{Home: s.lookupEnv.get(environ.HomeVariable(runtime.GOOS))}
	warnings, err := base.ResolveAll(typ, settings)
	for _, warning := range warnings {
		s.log.Warn(owner + ": " + warning)
	}
	return err
}

// withResolvedPaths is resolvePaths for the configuration of a name resolution, of which it returns a copy.
func (s *Sidecar) withResolvedPaths(driver string, configuration any) (any, error) {
	given, ok := configuration.(map[string]any)
	if !ok {
		return configuration, nil
	}
	texts := pathsetting.Texts(given)
	err := s.resolvePaths("Name resolution", "nameresolution."+driver, texts)
	resolved := maps.Clone(given)
	for name, text := range texts {
		resolved[name] = text
	}
	return resolved, err
}
