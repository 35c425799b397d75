package secrettext_test

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/text/secrettext"
)

func TestAdviceStaysWhole(t *testing.T) {
	const advice = "in the password of amqp://USER:PASSWORD@HOST:PORT, write %23 for #"
	h := secrettext.NewHider(map[string]string{"url": "amqp://ann:password#@host"}, nil)
	err := h.Err(h.Err(fmt.Errorf("ann:password# fails: %w (password#)", secrettext.Advice(advice))))
	require.EqualError(t, err, "ann:*** fails: "+advice+" (***)")
	require.Equal(t, advice, secrettext.Mask(advice))
	require.Equal(t, "amqp://USER:***@host", secrettext.Mask("amqp://USER:PASSWORD@host"))
}
