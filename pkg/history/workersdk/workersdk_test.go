package workersdk_test

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/hyperdapr/dapr/pkg/history/workersdk"
)

func TestRecognizesSDKByUserAgent(t *testing.T) {
	for agent, language := range map[string]string{
		"dapr-sdk-go/v1.14.0 grpc-go/1.80.0":                "go",
		"grpc-python/1.76.0 grpc-c/51.0.0 (linux; chttp2)":  "python",
		"grpc-node-js/1.14.0":                               "javascript",
		"connect-es/2.1.0":                                  "javascript",
		"dapr-sdk-java/v1.17.1 grpc-java-netty/1.79.0":      "java",
		"grpc-dotnet/2.80.0 dapr-sdk-dotnet/v1.19.1":        "dotnet",
		"grpc-node-js/1.14.0 some-proxy/1.0 grpc-go/1.80.0": "javascript",
	} {
		assert.Equal(t, language, workersdk.Of(agent).Language, agent)
	}
	assert.Zero(t, workersdk.Of("tonic/0.12.3"))
	assert.Zero(t, workersdk.Of(""))
}
