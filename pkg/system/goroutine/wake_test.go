package goroutine_test

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/hyperdapr/dapr/pkg/system/goroutine"
)

func TestWakeCoalescesPendingNotifications(t *testing.T) {
	c := make(chan struct{}, 1)
	goroutine.Wake(c)
	goroutine.Wake(c)
	assert.Len(t, c, 1)
}
