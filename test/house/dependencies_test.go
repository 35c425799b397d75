package house

import (
	"maps"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// unmaintained lists modules that their authors have archived, deprecated, renamed or
// abandoned. Add others when you learn about them.
var unmaintained = []string{
	"github.com/Azure/go-autorest/autorest",
	"github.com/Shopify/sarama",
	"github.com/armon/go-metrics",
	"github.com/aws/aws-sdk-go",
	"github.com/boltdb/bolt",
	"github.com/cenkalti/backoff",
	"github.com/dgrijalva/jwt-go",
	"github.com/dylibso/observe-sdk/go",
	"github.com/form3tech-oss/jwt-go",
	"github.com/go-redis/redis/v8",
	"github.com/gogo/protobuf",
	"github.com/golang/groupcache",
	"github.com/golang/protobuf",
	"github.com/google/btree",
	"github.com/google/gofuzz",
	"github.com/google/shlex",
	"github.com/grandcat/zeroconf",
	"github.com/gregjones/httpcache",
	"github.com/imdario/mergo",
	"github.com/json-iterator/go",
	"github.com/kr/pty",
	"github.com/lestrrat-go/jwx",
	"github.com/lestrrat-go/jwx/v2",
	"github.com/mailru/easyjson",
	"github.com/matttproud/golang_protobuf_extensions",
	"github.com/mitchellh/copystructure",
	"github.com/mitchellh/go-homedir",
	"github.com/mitchellh/go-wordwrap",
	"github.com/mitchellh/mapstructure",
	"github.com/mitchellh/reflectwalk",
	"github.com/modern-go/concurrent",
	"github.com/modern-go/reflect2",
	"github.com/opentracing/opentracing-go",
	"github.com/pkg/errors",
	"github.com/rcrowley/go-metrics",
	"github.com/satori/go.uuid",
	"github.com/streadway/amqp",
	"github.com/tetratelabs/wabin",
	"github.com/xeipuuv/gojsonschema",
	"go.opencensus.io",
	"gopkg.in/square/go-jose.v2",
	"gopkg.in/yaml.v2",
	"gopkg.in/yaml.v3",
	"k8s.io/klog",
	"nhooyr.io/websocket",
}

// stillLinked lists the unmaintained modules that our programs link, with the modules that
// import them. MODULE is this module.
var stillLinked = map[string][]string{
	"github.com/armon/go-metrics":        {"github.com/hashicorp/go-metrics"},
	"github.com/boltdb/bolt":             {"github.com/hashicorp/raft-boltdb/v2"},
	"github.com/cenkalti/backoff":        {"github.com/grandcat/zeroconf"},
	"github.com/dylibso/observe-sdk/go":  {"github.com/extism/go-sdk"},
	"github.com/go-redis/redis/v8":       {"MODULE", "github.com/dapr/components-contrib"},
	"github.com/golang/protobuf":         {"github.com/aliyun/aliyun-tablestore-go-sdk", "go.etcd.io/etcd/api/v3", "go.etcd.io/etcd/client/v3", "go.etcd.io/etcd/server/v3"},
	"github.com/google/btree":            {"github.com/peterbourgon/diskv"},
	"github.com/google/shlex":            {"github.com/AthenZ/athenz"},
	"github.com/grandcat/zeroconf":       {"github.com/dapr/components-contrib"},
	"github.com/json-iterator/go":        {"github.com/cloudevents/sdk-go/v2", "github.com/dapr/components-contrib", "github.com/hamba/avro/v2", "sigs.k8s.io/structured-merge-diff/v6"},
	"github.com/lestrrat-go/jwx/v2":      {"MODULE", "github.com/dapr/components-contrib", "github.com/dapr/kit"},
	"github.com/mitchellh/copystructure": {"github.com/Masterminds/sprig/v3"},
	"github.com/mitchellh/go-homedir":    {"github.com/camunda/zeebe/clients/go/v8"},
	"github.com/mitchellh/go-wordwrap":   {"k8s.io/kubectl"},
	"github.com/mitchellh/mapstructure":  {"github.com/dapr/components-contrib", "github.com/dapr/kit"},
	"github.com/mitchellh/reflectwalk":   {"github.com/mitchellh/copystructure"},
	"github.com/modern-go/concurrent":    {"github.com/json-iterator/go"},
	"github.com/modern-go/reflect2":      {"github.com/hamba/avro/v2", "github.com/json-iterator/go"},
	"github.com/pkg/errors":              {"github.com/alibaba/sentinel-golang", "github.com/apache/pulsar-client-go"},
	"github.com/rcrowley/go-metrics":     {"github.com/open-policy-agent/opa"},
	"github.com/tetratelabs/wabin":       {"github.com/dylibso/observe-sdk/go"},
	"go.opencensus.io":                   {"cloud.google.com/go/pubsub"},
	"gopkg.in/yaml.v2":                   {"github.com/alibaba/sentinel-golang"},
	"gopkg.in/yaml.v3":                   {"github.com/AthenZ/athenz", "github.com/camunda/zeebe/clients/go/v8", "github.com/open-policy-agent/opa"},
}

func TestUnmaintainedDependencies(t *testing.T) {
	importers := linkedModules(t)
	for _, module := range unmaintained {
		assert.Equal(t, stillLinked[module], importers[module],
			"%s is no longer maintained: use its replacement, or list the modules that import it in stillLinked and in docs/contributing/development.md", module)
	}
	page, err := os.ReadFile(filepath.Join(root, "docs", "contributing", "development.md"))
	require.NoError(t, err)
	for module := range stillLinked {
		assert.Contains(t, unmaintained, module)
		assert.Contains(t, string(page), "`"+module+"`", "docs/contributing/development.md must list all unmaintained modules that are linked")
	}
}

// linkedModules returns the modules that the programs link, each with the sorted list of
// modules that import it.
func linkedModules(t *testing.T) map[string][]string {
	t.Helper()
	moduleOf, imports := make(map[string]string), make(map[string][]string)
	for path, p := range linked(t) {
		if p.Module != nil {
			moduleOf[path], imports[path] = p.Module.Path, p.Imports
			if p.Module.Path == modulePath() {
				moduleOf[path] = "MODULE"
			}
		}
	}
	importers := make(map[string]map[string]bool)
	for from, all := range imports {
		for _, imported := range all {
			module := moduleOf[imported]
			if module == "" || module == moduleOf[from] {
				continue
			}
			if importers[module] == nil {
				importers[module] = make(map[string]bool)
			}
			importers[module][moduleOf[from]] = true
		}
	}
	sorted := make(map[string][]string)
	for module, by := range importers {
		sorted[module] = slices.Sorted(maps.Keys(by))
	}
	return sorted
}
