package kubernetes

import (
	"context"
	"errors"
	"net/url"
	"testing"

	"github.com/stretchr/testify/require"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/hyperdapr/dapr/pkg/text/printable"
)

func TestErrorsKeepTheirLines(t *testing.T) {
	const text = "denied:\n\nrequire-labels:\n  team is missing"
	for _, cause := range []error{apierrors.NewBadRequest(text), errors.New(text), &url.Error{Op: "Get", Err: errors.New(text)}} {
		err := new(Client).request(t.Context(), "create", func(context.Context) error { return cause })
		require.Contains(t, printable.Error(err), text)
	}
}
