package export

import (
	"strings"

	"github.com/hyperdapr/dapr/pkg/resource"
)

const resourcesDir = "resources"

func resourceFile(kind, name string) string {
	return strings.ToLower(resourcesDir + "/" + kind + "-" + name + ".yaml")
}

// addResources writes each resource into a file. A sidecar reads the Configurations only if a flag names them.
func (t *translator) addResources() {
	for _, o := range t.objects {
		if o.GroupVersionKind().Group != resource.Group {
			continue
		}
		path := resourceFile(o.GetKind(), o.GetName())
		if _, isTaken := t.files[path]; isTaken {
			t.refuse("the name of the %s %s differs from another only in case, so they would share a file: rename one", o.GetKind(), o.GetName())
		}
		t.addYAML(path, "", o.Object)
	}
}
