package installer

import (
	"context"
	"fmt"
	"strings"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/hyperdapr/dapr/embed"
	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubernetes"
)

// devObjects returns the sample resources for development.
func devObjects() ([]*unstructured.Unstructured, error) {
	objects, err := kubernetes.ReadObjects(embed.Dev())
	if err != nil {
		return nil, fmt.Errorf("sample resources: %w", err)
	}
	return objects, nil
}

// addDev creates the sample resources that do not exist yet.
func (c *ControlPlane) addDev(ctx context.Context, report Reporter) error {
	objects, err := devObjects()
	if err != nil {
		return err
	}
	done := report.Spin("Creating sample resources")
	created, err := c.Cluster.CreateMissing(ctx, objects)
	done(err)
	if err != nil {
		return err
	}
	if len(created) > 0 {
		report.Info("Created in the namespace default: %s", strings.Join(created, ", "))
	}
	report.Info("Redis and Zipkin are not installed. The state store keeps its data in the memory of each sidecar: the data is not shared, and is lost when the pod ends")
	return nil
}
