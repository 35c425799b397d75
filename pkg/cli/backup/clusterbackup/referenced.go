package clusterbackup

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
)

// An object's reference is one of these prefixes and its name.
const (
	secretPrefix    = "Secret "
	configMapPrefix = "ConfigMap "
)

// referringFields are the fields of a pod, at any depth, that name an object.
var referringFields = map[string]string{
	"imagePullSecrets": secretPrefix, "secret": secretPrefix, "secretRef": secretPrefix, "secretKeyRef": secretPrefix, "nodePublishSecretRef": secretPrefix,
	"configMap": configMapPrefix, "configMapRef": configMapPrefix, "configMapKeyRef": configMapPrefix,
}

// references returns what the pods of a release need beside the release's own objects.
func references(objects []*unstructured.Unstructured) []string {
	found := make(map[string]bool)
	var visit func(field string, value any)
	visit = func(field string, value any) {
		switch value := value.(type) {
		case []any:
			for _, item := range value {
				visit(field, item)
			}
		case map[string]any:
			for key, item := range value {
				name, _ := item.(string)
				isName := name != "" && (key == "name" || key == "secretName")
				if prefix, refers := referringFields[field]; refers && isName {
					found[prefix+name] = true
				}
				visit(key, item)
			}
		}
	}
	for _, o := range objects {
		pod, _, _ := unstructured.NestedFieldNoCopy(o.Object, "spec", "template", "spec")
		visit("", pod)
	}
	for _, o := range objects {
		delete(found, o.GetKind()+" "+o.GetName())
	}
	delete(found, configMapPrefix+"kube-root-ca.crt") // Each cluster publishes its own.
	return slices.Sorted(maps.Keys(found))
}

func (c Cluster) addReferenced(ctx context.Context, h *Header, objects []*unstructured.Unstructured) (missing []string, _ error) {
	for _, reference := range references(objects) {
		if err := c.addObject(ctx, h, reference); apierrors.IsNotFound(err) {
			missing = append(missing, reference)
		} else if err != nil {
			return nil, fmt.Errorf("read the %s: %w", reference, err)
		}
	}
	return missing, nil
}

// addObject keeps no metadata but the name, because owners and their labels do not exist in a new cluster.
func (c Cluster) addObject(ctx context.Context, h *Header, reference string) error {
	if name, ok := strings.CutPrefix(reference, secretPrefix); ok {
		live, err := c.API.CoreV1().Secrets(c.Namespace).Get(ctx, name, metav1.GetOptions{})
		if err == nil {
			h.Secrets = append(h.Secrets, corev1.Secret{ObjectMeta: metav1.ObjectMeta{Name: name}, Type: live.Type, Data: live.Data})
		}
		return err
	}
	name := strings.TrimPrefix(reference, configMapPrefix)
	live, err := c.API.CoreV1().ConfigMaps(c.Namespace).Get(ctx, name, metav1.GetOptions{})
	if err == nil {
		h.ConfigMaps = append(h.ConfigMaps, corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Name: name}, Data: live.Data, BinaryData: live.BinaryData})
	}
	return err
}
