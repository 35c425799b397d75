// Package oauth2 adds OAuth 2.0 tokens to requests: those of the user who sends them, or those of the
// app. The library's drivers keep a session for every stranger, use tokens that have expired, and
// respond with 200 if there is no token.
package oauth2

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"time"

	contrib "github.com/dapr/components-contrib/middleware"
	kitmetadata "github.com/dapr/kit/metadata"
	"golang.org/x/oauth2"
)

// tokenTimeout is how long the token server has for a response.
const tokenTimeout = 10 * time.Second

// withClient returns the context for calls of the token server.
func withClient(ctx context.Context) context.Context {
	return context.WithValue(ctx, oauth2.HTTPClient, &http.Client{Timeout: tokenTimeout})
}

// decode reads the settings and returns the filter for paths, which matches all paths if it is not
// set. The required settings must not be empty.
func decode(m contrib.Metadata, settings any, filter *string, required map[string]*string) (*regexp.Regexp, error) {
	if err := kitmetadata.DecodeMetadata(m.Properties, settings); err != nil {
		return nil, err
	}
	for name, value := range required {
		if *value == "" {
			return nil, fmt.Errorf("%s is missing", name)
		}
	}
	paths, err := regexp.Compile(*filter)
	if err != nil {
		return nil, fmt.Errorf("pathFilter is not a regular expression: %w", err)
	}
	return paths, nil
}

// splitScopes reads a list with commas, white space or both.
func splitScopes(list string) []string { return strings.Fields(strings.ReplaceAll(list, ",", " ")) }

// describe returns an error of the token server without its whole response, which can contain secrets.
func describe(err error) string {
	var refused *oauth2.RetrieveError
	if !errors.As(err, &refused) {
		return err.Error()
	}
	text := "the token server responds"
	if refused.Response != nil {
		text += " with " + refused.Response.Status
	}
	if refused.ErrorCode != "" {
		text += ": " + refused.ErrorCode
	}
	return text
}
