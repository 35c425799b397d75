package inmemory_test

import (
	"testing"

	"github.com/hyperdapr/dapr/pkg/runtime/internal/stores/vector"
	"github.com/hyperdapr/dapr/pkg/runtime/internal/stores/vector/inmemory"
	"github.com/hyperdapr/dapr/pkg/runtime/internal/stores/vector/vectortest"
)

func init() { vector.Drivers.Register("vector.in-memory", inmemory.New) }

func TestSuite(t *testing.T) { vectortest.Run(t, vectortest.Spec("vector.in-memory", nil)) }

func TestExact(t *testing.T) {
	vectortest.RunExact(t, vectortest.Spec("vector.in-memory", map[string]string{"maxMemory": "1Mi"}))
}
