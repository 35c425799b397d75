package projectchart

import "k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

// ManifestAnnotation on an object of the value manifests has the name of its file.
const ManifestAnnotation = "deploy.dapr.io/manifest"

// ManifestFile returns the name of the environment's file that has an object, or "" for an object of the chart itself.
func ManifestFile(o *unstructured.Unstructured) string { return o.GetAnnotations()[ManifestAnnotation] }
