package mapping

import (
	"encoding/json"
	"path/filepath"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/labels"
	"sigs.k8s.io/yaml"

	"github.com/hyperdapr/dapr/pkg/cli/deploy/projectchart"
	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/resource/yamlfile"
	"github.com/hyperdapr/dapr/pkg/text/textfile"
)

// clusterKinds are the usual kinds that have no namespace. A deployment asks its cluster about all others.
var clusterKinds = strings.Fields(`ClusterIssuer ClusterRole ClusterRoleBinding CustomResourceDefinition GatewayClass IngressClass
	MutatingWebhookConfiguration Namespace PersistentVolume PriorityClass StorageClass ValidatingWebhookConfiguration`)

// WholeClusterAdvice ends the refusal of an environment's object that has no namespace. Two environments in one cluster would
// share it, and the removal of one would delete it, with everything in a Namespace or of a CustomResourceDefinition.
const WholeClusterAdvice = "belongs to the whole cluster, and an environment has only its namespace: move it out of that directory, and apply it with kubectl"

// addManifests adds the objects of Kubernetes in an environment's directory of resources.
func (p *Project) addManifests(dir string) {
	files, subdirs, _ := yamlfile.List(dir) // Loading the resources reports the errors, also those below.
	for _, subdir := range subdirs {
		p.warn("%s is left out, because subdirectories are not read: move its files up", subdir)
	}
	for _, file := range files {
		text, _ := textfile.Read(file)
		for _, document := range yamlfile.Documents(text) {
			if document.Node != nil {
				p.addDocument(resource.Source{File: file, Line: document.Node.Line}, document.Text)
			}
		}
	}
}

// addDocument reads YAML as kubectl does, in which "yes" is a boolean.
func (p *Project) addDocument(source resource.Source, text []byte) {
	var o unstructured.Unstructured
	if yaml.Unmarshal(text, &o.Object) != nil {
		p.refuse("%s: this is no object of Kubernetes: write a mapping with apiVersion, kind and metadata.name", source)
		return
	}
	if !strings.HasSuffix(o.GetKind(), "List") || !o.IsList() {
		p.addManifest(source, &o)
		return
	}
	for _, item := range o.Object["items"].([]any) {
		object, _ := item.(map[string]any) // Anything else is refused for its missing kind.
		p.addManifest(source, &unstructured.Unstructured{Object: object})
	}
}

func (p *Project) addManifest(source resource.Source, o *unstructured.Unstructured) {
	if o.GroupVersionKind().Group == resource.Group {
		return
	}
	if o.GetAPIVersion() == "" || o.GetKind() == "" || o.GetName() == "" {
		p.refuse("%s: an object needs apiVersion, kind and metadata.name: add them, or move the file out of that directory", source)
		return
	}
	if obstacle := p.obstacleOf(o); obstacle != "" {
		p.refuse("%s: the %s %s %s", source, o.GetKind(), o.GetName(), obstacle)
		return
	}
	p.checkNamespace(source, o.GetKind(), o.GetName(), o.GetNamespace())
	o.SetNamespace("")
	added := map[string]string{projectchart.ManifestAnnotation: filepath.Base(source.File)}
	if o.GetKind() == "PersistentVolumeClaim" { // Like the servers' data, it survives "dapr undeploy".
		added["helm.sh/resource-policy"] = "keep"
	}
	o.SetAnnotations(labels.Merge(added, o.GetAnnotations()))
	// JSON has no line that Helm could take for the end of a document, and no white space that it could trim.
	text, _ := json.Marshal(o.Object) // The object was JSON before.
	p.Values.Manifests = append(p.Values.Manifests, string(text))
}

// obstacleOf returns the end of a sentence that says why an object cannot belong to the release, or "".
func (p *Project) obstacleOf(o *unstructured.Unstructured) string {
	has := func(field string) bool {
		entries, _ := o.Object[field].(map[string]any)
		return len(entries) > 0
	}
	isSelectedBy := func(selector string) bool {
		parsed, _ := labels.Parse(selector) // The project's name is a valid label.
		return parsed.Matches(labels.Set(o.GetLabels()))
	}
	_, _, annotationsErr := unstructured.NestedNullCoercingStringMap(o.Object, "metadata", "annotations")
	hasValues := has("data") || has("stringData")
	switch {
	case p.options.Target == Compose:
		return "needs Kubernetes: export an environment without it"
	case annotationsErr != nil:
		return "has an annotation that is no text: put its value in quotes"
	case o.GetKind() == "Secret" && hasValues:
		return `has values, which Git and each revision of the release would keep: store them with "dapr secrets set", or use a SealedSecret or an ExternalSecret`
	case slices.Contains(clusterKinds, o.GetKind()):
		return WholeClusterAdvice
	case o.GetAnnotations()["helm.sh/hook"] != "":
		return "is a hook of Helm, which no check and no rollback would cover: remove the annotation helm.sh/hook"
	case isSelectedBy(projectchart.AppSelector(p.Name)), isSelectedBy(projectchart.ServerSelector(p.Name)):
		return "has the labels of the project's own apps or servers: change its label app.kubernetes.io/component"
	}
	return ""
}
