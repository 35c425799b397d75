// Package meilisearch has the drivers of the search and vector blocks for Meilisearch. Their documents have the layout
// that Dapr describes.
package meilisearch

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"time"

	"github.com/dapr/components-contrib/metadata"
	kitmetadata "github.com/dapr/kit/metadata"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/network/deadpeer"
	"github.com/hyperdapr/dapr/pkg/runtime/dryrun"
	"github.com/hyperdapr/dapr/pkg/text/secrettext"
)

// maxResponseBytes limits one response of the server.
const maxResponseBytes = 128 << 20

type object = map[string]any

type componentSettings struct {
	Host    string        `mapstructure:"host"`
	APIKey  string        `mapstructure:"apiKey"`
	Timeout time.Duration `mapstructure:"timeout"`
}

// client is the part that both drivers share.
type client struct {
	// missing and exists return the block's errors for an index.
	missing, exists func(index string) error

	host   string
	apiKey string
	http   http.Client
}

// GetComponentMetadata returns the names of the settings.
func (*client) GetComponentMetadata() metadata.MetadataMap {
	return metadata.MetadataMap{"host": {}, "apiKey": {}, "timeout": {}}
}

// Init reads the settings, and checks that the server responds.
func (c *client) Init(ctx context.Context, base metadata.Base) error {
	var s componentSettings
	if err := kitmetadata.DecodeMetadata(base.Properties, &s); err != nil {
		return err
	}
	u, err := url.Parse(s.Host)
	if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Host == "" || u.User != nil {
		return secrettext.Advice("host must be a URL without a password, such as http://localhost:7700")
	}
	if s.Timeout < 0 {
		return fmt.Errorf("timeout is %v: it must not be negative", s.Timeout)
	}
	c.host = (&url.URL{Scheme: u.Scheme, Host: u.Host, Path: u.Path}).JoinPath("/").String()
	c.apiKey = s.APIKey
	c.http = http.Client{
		Timeout: s.Timeout,
		Transport: &http.Transport{
			Proxy: http.ProxyFromEnvironment, DialContext: deadpeer.Dial, ForceAttemptHTTP2: true,
			TLSHandshakeTimeout: 10 * time.Second, IdleConnTimeout: deadpeer.IdleHTTP, MaxIdleConnsPerHost: 20,
		},
		// Another server must not get the key or the documents.
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
	if err := dryrun.Stop(ctx); err != nil {
		return err
	}
	return c.call(ctx, http.MethodGet, "health", nil, nil)
}

// Close closes the idle connections.
func (c *client) Close() error {
	if c.http.Transport != nil {
		c.http.CloseIdleConnections()
	}
	return nil
}

// call sends a request with in as its body, and decodes the response into out. Both may be nil.
func (c *client) call(ctx context.Context, method, path string, in, out any) (err error) {
	var body []byte
	if in != nil {
		if body, err = json.Marshal(in); err != nil {
			return err
		}
	}
	req, err := http.NewRequestWithContext(ctx, method, c.host+path, bytes.NewReader(body))
	if err != nil {
		return err
	}
	req.Header.Set("Content-Type", "application/json")
	if c.apiKey != "" {
		req.Header.Set("Authorization", "Bearer "+c.apiKey)
	}
	res, err := c.http.Do(req)
	if err != nil {
		return unavailable(ctx, err)
	}
	defer res.Body.Close()
	body, err = io.ReadAll(io.LimitReader(res.Body, maxResponseBytes+1))
	switch {
	case err != nil:
		return unavailable(ctx, err)
	case len(body) > maxResponseBytes:
		return status.Errorf(codes.OutOfRange, "the response of Meilisearch is larger than %d MiB: ask for fewer results", maxResponseBytes>>20)
	case res.StatusCode >= http.StatusMultipleChoices:
		e := &serverError{httpStatus: res.StatusCode}
		_ = json.Unmarshal(body, e) // a proxy's error is not JSON
		e.Message = cmp.Or(e.Message, fmt.Sprintf("%s /%s: %s. Check that host is Meilisearch %s or later", method, path, res.Status, minVersion))
		return e
	case out == nil:
		return nil
	}
	if err := json.Unmarshal(body, out); err != nil {
		return fmt.Errorf("decoding the response of Meilisearch to %s /%s: %w", method, path, err)
	}
	return nil
}

// minVersion is the first release with all routes in their present form.
const minVersion = "1.35"

func unavailable(ctx context.Context, err error) error {
	switch {
	case ctx.Err() != nil:
		return ctx.Err()
	case errors.Is(err, context.DeadlineExceeded):
		return status.Errorf(codes.DeadlineExceeded, "Meilisearch has not responded in time: %v", err)
	}
	return status.Errorf(codes.Unavailable, "cannot reach Meilisearch: %v", err)
}

// serverError is the error of a response or of a task.
type serverError struct {
	Message string `json:"message"`
	Code    string `json:"code"`
	Type    string `json:"type"`

	httpStatus int // 0 for a task
}

// ResponseStatus implements errclass.Response.
func (e *serverError) ResponseStatus() int { return e.httpStatus }

func (e *serverError) Error() string { return fmt.Sprintf("Meilisearch: %.1000s", e.Message) }

// GRPCStatus gives the error its code in the API.
func (e *serverError) GRPCStatus() *status.Status {
	code := codes.Internal
	switch {
	case e.httpStatus == http.StatusUnauthorized:
		code = codes.Unauthenticated
	case e.httpStatus == http.StatusForbidden:
		code = codes.PermissionDenied
	case e.httpStatus == http.StatusTooManyRequests, e.Code == "no_space_left_on_device":
		code = codes.ResourceExhausted
	case e.httpStatus > http.StatusInternalServerError:
		code = codes.Unavailable
	case e.Type == "invalid_request":
		code = codes.InvalidArgument
	}
	return status.New(code, e.Error())
}

func isMissing(err error) bool {
	e, ok := errors.AsType[*serverError](err)
	return ok && e.Code == "index_not_found"
}
