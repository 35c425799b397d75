// Package modelapi calls the web APIs of language models.
package modelapi

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/hyperdapr/dapr/pkg/network/deadpeer"
	"github.com/hyperdapr/dapr/pkg/text/printable"
)

// maxResponse is the largest response, in bytes. A model writes some hundred kilobytes at most.
const maxResponse = 16 << 20

// connectTimeout is much shorter than the time for a response.
const connectTimeout = 10 * time.Second

// Client calls one API. It is safe for concurrent use.
type Client struct {
	url    string
	header http.Header
	http   *http.Client
}

// Address appends a path to an endpoint, which may have a query, and adds the parameters in query.
// ok is false if the endpoint is no URL.
func Address(endpoint, path string, query url.Values) (address string, ok bool) {
	u, err := url.Parse(strings.TrimSpace(endpoint))
	if err != nil || u.Host == "" {
		return "", false
	}
	u = u.JoinPath(path)
	u.RawQuery = strings.Trim(u.RawQuery+"&"+query.Encode(), "&")
	return u.String(), true
}

// New returns a client that sends all requests with the header, which contains the key.
func New(url string, header http.Header) *Client {
	header = header.Clone()
	header.Set("Content-Type", "application/json")
	return &Client{url: url, header: header, http: &http.Client{
		Transport: &http.Transport{
			Proxy:             http.ProxyFromEnvironment,
			DialContext:       deadpeer.Dialer(connectTimeout).DialContext,
			ForceAttemptHTTP2: true, TLSHandshakeTimeout: connectTimeout, IdleConnTimeout: deadpeer.IdleHTTP, MaxIdleConnsPerHost: 20,
		},
		// Another server must not get the key.
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}}
}

// StatusError is a response that is not a success.
type StatusError struct {
	// Status is the HTTP status. For an error in a response with 200, it is the status that the error stands for, if that is known.
	Status int
	// Message is what the API says about it. It can be empty.
	Message string
	// Code names the error, and Param the field of the request that has caused it. Most APIs leave them empty.
	Code, Param string

	retryAfter time.Duration
}

// ResponseStatus returns Status, which a retry policy can match.
func (e *StatusError) ResponseStatus() int { return e.Status }

// RetryAfter returns how long the API has asked to wait before the next request, or 0.
func (e *StatusError) RetryAfter() time.Duration { return e.retryAfter }

// parseRetryAfter reads the header Retry-After, which has seconds or a date. The result is at most a day.
func parseRetryAfter(value string) time.Duration {
	seconds, err := strconv.ParseFloat(value, 64)
	if date, dateErr := http.ParseTime(value); dateErr == nil {
		seconds, err = time.Until(date).Seconds(), nil
	}
	if err == nil && seconds > 0 {
		return time.Duration(math.Ceil(min(seconds, 24*60*60))) * time.Second
	}
	return 0
}

// Error implements error. It says what the user can change.
func (e *StatusError) Error() string {
	what := "the model's API responded"
	switch {
	case e.Status == http.StatusUnauthorized || e.Status == http.StatusForbidden:
		what = "the model's API refused the key: check the setting \"key\""
	case e.Status == http.StatusNotFound:
		what = "the model's API does not know the model or the address: check the settings \"model\" and \"endpoint\""
	case e.Status == http.StatusTooManyRequests:
		what = "the model's API refused the request, because there are too many or the account has no credit"
	case e.Status >= 300 && e.Status < 400:
		what = "the model's API is at another address: check the setting \"endpoint\""
	}
	if e.Message == "" {
		return fmt.Sprintf("%s (status %d)", what, e.Status)
	}
	return fmt.Sprintf("%s (status %d): %s", what, e.Status, e.Message)
}

// Final reports that the API would refuse the same request again.
func (e *StatusError) Final() bool {
	return e.Status < 500 && e.Status != http.StatusTooManyRequests && e.Status != http.StatusRequestTimeout && e.Status != http.StatusConflict
}

// Post sends a request as JSON and decodes the response. The error can be a *StatusError. If the response has a method
// IsEmpty that then returns true, the error quotes what the API has sent instead.
func (c *Client) Post(ctx context.Context, request, response any) error {
	body, err := json.Marshal(request)
	if err != nil {
		return err
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, c.url, bytes.NewReader(body))
	if err != nil {
		return err
	}
	req.Header = c.header // the client only reads it
	res, err := c.http.Do(req)
	if err != nil {
		return err
	}
	defer res.Body.Close()
	text, err := io.ReadAll(io.LimitReader(res.Body, maxResponse+1))
	if err != nil {
		return fmt.Errorf("read the response of the model: %w", err)
	}
	if res.StatusCode == http.StatusOK && len(text) > maxResponse {
		return fmt.Errorf("the response of the model is larger than %d MiB", maxResponse>>20)
	}
	failure, declared := errorIn(text)
	if res.StatusCode != http.StatusOK {
		failure.Status = res.StatusCode
	}
	if declared || res.StatusCode != http.StatusOK {
		failure.retryAfter = parseRetryAfter(res.Header.Get("Retry-After"))
		return failure
	}
	if err := json.Unmarshal(text, response); err != nil {
		return fmt.Errorf("the response is not that of a model: check the setting \"endpoint\": %w: %s", err, failure.Message)
	}
	if a, ok := response.(interface{ IsEmpty() bool }); ok && a.IsEmpty() {
		return fmt.Errorf("the model returned no answer: %s", failure.Message)
	}
	return nil
}

// Close closes the connections. The client may be nil, as in a driver that was not initialised.
func (c *Client) Close() error {
	if c == nil {
		return nil
	}
	c.http.CloseIdleConnections()
	return nil
}

// statuses has the codes and types of temporary errors that can come in a response with the status 200.
var statuses = map[string]int{
	"server_error": http.StatusInternalServerError, "api_error": http.StatusInternalServerError, "overloaded_error": http.StatusServiceUnavailable,
	"rate_limit_exceeded": http.StatusTooManyRequests, "rate_limit_error": http.StatusTooManyRequests,
}

// errorIn reads a body as an error. Each API has its own form. declared says that the body has a field "error",
// which gateways also send with the status 200, because they begin to respond before the model does.
func errorIn(body []byte) (e *StatusError, declared bool) {
	var whole struct {
		Error, Message any
		Choices        []struct{ Error any }
	}
	// Google's API responds with a list of one error. A body in another form is quoted as it is.
	_ = json.Unmarshal(bytes.Trim(bytes.TrimSpace(body), "[]"), &whole)
	if whole.Error == nil && len(whole.Choices) > 0 {
		whole.Error = whole.Choices[0].Error
	}
	text := func(value any) string {
		s, _ := value.(string)
		return s
	}
	fields, _ := whole.Error.(map[string]any)
	message := cmp.Or(text(fields["message"]), text(whole.Error))
	const longestMessage = 500
	shown := strings.TrimSpace(cmp.Or(message, text(whole.Message), string(body)))
	e = &StatusError{Message: printable.CutBytes(shown, longestMessage, "…"), Code: text(fields["code"]), Param: text(fields["param"])}
	e.Status = cmp.Or(statuses[e.Code], statuses[text(fields["type"])], http.StatusOK)
	if code, _ := fields["code"].(float64); code >= 400 && code < 600 {
		e.Status = int(code)
	}
	return e, message != "" || e.Code != "" || e.Status != http.StatusOK
}

// IsFinal reports whether an error is a *StatusError that repeating the request cannot change.
func IsFinal(err error) bool {
	var refused *StatusError
	return errors.As(err, &refused) && refused.Final()
}

// HasStatus reports whether an error is a *StatusError with this HTTP status.
func HasStatus(err error, status int) bool {
	var refused *StatusError
	return errors.As(err, &refused) && refused.Status == status
}

// SchemaPrompt returns the instruction to respond with a JSON schema, for an API that cannot enforce it.
func SchemaPrompt(schema any) string {
	text, _ := json.Marshal(schema) // it was read from JSON
	return "Give your answer as one JSON value, without a code fence or other text. It must be valid for this JSON schema: " + string(text)
}
