package kubernetes

import (
	"context"
	"errors"
	"fmt"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/hyperdapr/dapr/pkg/text/printable"
)

// requestTimeout bounds a single request.
const requestTimeout = 30 * time.Second

// request sends one request. Errors name the operation; connection and login errors
// explain how to reach the cluster.
func (c *Client) request(ctx context.Context, operation string, send func(context.Context) error) error {
	if err := c.logIn(ctx); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	err := send(ctx)
	status := apierrors.APIStatus(nil)
	switch {
	case err == nil:
		return nil
	case apierrors.IsUnauthorized(err), !errors.As(err, &status):
		return c.explain(err)
	default:
		return fmt.Errorf("%s: %w", operation, printable.KeepLines(err))
	}
}
