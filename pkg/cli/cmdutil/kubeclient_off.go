//go:build !kubeclient

package cmdutil

type (
	clusterFunc = needsBuildTagKubeclient
	// needsBuildTagKubeclient has its name for the compiler's error about a use of Factory.Cluster.
	needsBuildTagKubeclient struct{}
)

func (*Factory) defaultCluster() clusterFunc { return clusterFunc{} }
