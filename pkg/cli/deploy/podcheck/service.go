package podcheck

import (
	"context"
	"slices"
	"strings"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubernetes"
)

const (
	// servicePath is one that no app has, so that the request has no effect.
	servicePath = "/dapr-deploy-check"
	// serviceTimeout limits the wait in a cluster whose API server cannot reach the pods.
	serviceTimeout = 2 * time.Second
)

// refusesService reports whether an app has a Service, but refuses connections to its pod's address, as a server on
// 127.0.0.1 does. The probes of an app with a health check cannot show that, because they all ask its sidecar.
// Any other error of the request says nothing about the app.
func (c Checker) refusesService(ctx context.Context, app kubernetes.App, objects []*unstructured.Unstructured) bool {
	hasService := slices.ContainsFunc(objects, func(o *unstructured.Unstructured) bool { return o.GetKind() == "Service" && o.GetName() == app.ID })
	// Without the project's policies, one of the user's may be what rejects the API server.
	isAdmitted := slices.ContainsFunc(objects, func(o *unstructured.Unstructured) bool {
		return o.GetKind() == "NetworkPolicy" && strings.HasSuffix(o.GetName(), "-app-"+app.ID)
	})
	if !hasService || !isAdmitted {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, serviceTimeout)
	defer cancel()
	body, err := c.Cluster.Clientset.CoreV1().Pods(c.Namespace).ProxyGet("http", app.Pod, app.Port, servicePath, nil).DoRaw(ctx)
	// The API server has one status for all failures of its proxy, and the app may respond with that too.
	isFromProxy := apierrors.IsServiceUnavailable(err) && strings.Contains(string(body), "error trying to reach service")
	return isFromProxy && strings.Contains(string(body), "connection refused")
}
