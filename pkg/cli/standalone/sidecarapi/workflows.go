package sidecarapi

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"

	"github.com/hyperdapr/dapr/pkg/workflowapi"
)

// Workflows calls a route of package workflowapi. It sends request as JSON, and reads the response into answer;
// either may be nil.
func (c Client) Workflows(ctx context.Context, method, path string, request, answer any) (err error) {
	var body []byte
	if request != nil {
		if body, err = json.Marshal(request); err != nil {
			return fmt.Errorf("encode the request: %w", err)
		}
	}
	ctx, cancel := context.WithTimeout(ctx, AnswerTimeout)
	defer cancel()
	body, err = c.actorRequest(ctx, method, path, body)
	refusal := (*actorError)(nil)
	switch {
	case errors.Is(err, context.DeadlineExceeded):
		return fmt.Errorf("the sidecar has not answered within %s", AnswerTimeout)
	case errors.As(err, &refusal) && refusal.ErrorCode != workflowapi.CodeNotFound &&
		(refusal.status == http.StatusNotFound || refusal.status == http.StatusNotImplemented):
		return errors.New("the sidecar does not have this route: it is of an older version, or its API lists deny version v1alpha1 of the group workflows")
	case err != nil || answer == nil || len(body) == 0:
		return err
	}
	if err := json.Unmarshal(body, answer); err != nil {
		return fmt.Errorf("read the sidecar's answer: %w", err)
	}
	return nil
}

// ErrorCode returns the code with which the sidecar has refused a call about actors or workflows. It returns "" for
// other errors, such as a broken connection.
func ErrorCode(err error) string {
	if refusal := (*actorError)(nil); errors.As(err, &refusal) {
		return refusal.ErrorCode
	}
	return ""
}
