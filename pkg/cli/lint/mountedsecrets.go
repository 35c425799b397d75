package lint

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/resource/pathsetting"
)

// checkMountedSecrets is checkSecrets for a store of the type local.file whose secretsFile is not on this machine, such
// as /components/secrets.json in a container. Compose files mount it with the resources, so a file of that name beside
// the store's YAML file takes its place. dir is the working directory of the sidecar.
func (c *checker) checkMountedSecrets(h *resource.Header, store *resource.Component, dir string, refs map[string]resource.SecretKeyRef) {
	given := settingOf(store, "secretsFile")
	if _, err := os.Stat(pathsetting.Base{Home: c.home, Dir: dir}.SecretsFile(given)); given == "" || err == nil {
		return
	}
	beside := filepath.Join(filepath.Dir(store.Head().Source.File), filepath.Base(given))
	mounted := *store
	first := resource.NameValuePair{Name: "secretsFile", Value: new(resource.Value(beside))} // it hides the store's own
	mounted.Spec.Metadata = slices.Concat([]resource.NameValuePair{first}, store.Spec.Metadata)
	secrets, err := readSecrets(&mounted)
	if err != nil {
		return // checkPaths reports the missing file
	}
	c.warnOfMissing(h, store.Name(), secrets, refs, fmt.Sprintf(", if %s is the file that it reads as %s", beside, given))
}
