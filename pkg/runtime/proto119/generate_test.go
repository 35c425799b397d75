package proto119_test

import (
	"flag"
	"reflect"
	"testing"

	_ "github.com/dapr/dapr/pkg/proto/common/v1" // binarystore.proto imports it
	"github.com/dapr/durabletask-go/api/protos"

	"github.com/hyperdapr/dapr/test/helpers/prototest"
)

var update = flag.Bool("update", false, "write the Go code of the .proto files")

func TestGeneratedCode(t *testing.T) {
	prototest.Check(t, "dapr/proto119/", *update, "Morchestration.proto="+reflect.TypeFor[protos.TaskRouter]().PkgPath())
}
