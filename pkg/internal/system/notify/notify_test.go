package notify_test

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/hyperdapr/dapr/pkg/internal/system/notify"
)

func TestSendCoalescesPendingNotifications(t *testing.T) {
	c := make(chan struct{}, 1)
	notify.Send(c)
	notify.Send(c)
	assert.Len(t, c, 1)
}
