package scaling_test

import (
	"flag"
	"testing"

	"github.com/hyperdapr/dapr/test/helpers/prototest"
)

var update = flag.Bool("update", false, "write the Go code of the .proto file")

func TestGeneratedCode(t *testing.T) { prototest.Check(t, "dapr/scaling/", *update) }
