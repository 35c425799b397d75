// Package webservice is the driver of bindings.http.
//
// The driver of the component library sends a POST or PATCH with an idempotency key a second time, if a
// reused connection ends before the response. This one leaves that to the app and to its declared retries.
// The library's driver also appends the path of a call to the query of the URL, and returns the start of a
// response that is too large as a success.
package webservice

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/dapr/components-contrib/bindings"
	library "github.com/dapr/components-contrib/bindings/http"
	"github.com/dapr/kit/logger"
	kitmetadata "github.com/dapr/kit/metadata"
	"golang.org/x/net/http/httpguts"

	"github.com/hyperdapr/dapr/pkg/network/deadpeer"
	"github.com/hyperdapr/dapr/pkg/runtime/admission"
	"github.com/hyperdapr/dapr/pkg/runtime/app"
	"github.com/hyperdapr/dapr/pkg/runtime/errclass"
	"github.com/hyperdapr/dapr/pkg/runtime/memory"
	"github.com/hyperdapr/dapr/pkg/runtime/unexported"
	"github.com/hyperdapr/dapr/pkg/text/secrettext"
)

var clientField = unexported.Declare[*http.Client]("client", unexported.Type[library.HTTPSource]())

// defaultMaxResponse is the size limit of a response, in bytes.
const defaultMaxResponse = 100 << 20

type driver struct {
	*library.HTTPSource
	invalidURL bool
	// changedURL says that the library has only a part of the setting url.
	changedURL bool
	transport  transport
}

// New returns the driver.
func New(l logger.Logger) bindings.OutputBinding {
	return &driver{HTTPSource: library.NewHTTP(l).(*library.HTTPSource)}
}

// Init implements binding.Driver.
func (d *driver) Init(ctx context.Context, m bindings.Metadata) error {
	own := struct {
		URL   string               `mapstructure:"url"`
		Limit kitmetadata.ByteSize `mapstructure:"maxResponseBodySize"`
	}{Limit: kitmetadata.NewByteSize(defaultMaxResponse)}
	err := kitmetadata.DecodeMetadata(m.Properties, &own)
	if err != nil {
		return err
	}
	if d.transport.maxResponse, err = own.Limit.GetBytes(); err != nil {
		return fmt.Errorf("invalid value for maxResponseBodySize: %w", err)
	}
	address := strings.TrimSpace(own.URL) // a secret from a file ends with a line break
	_, err = url.Parse(address)
	d.invalidURL = err != nil
	address, _, _ = strings.Cut(address, "#")
	address, d.transport.query, _ = strings.Cut(address, "?")

	rest := map[string]string{"url": address, "maxResponseBodySize": "0"}
	m.Properties = maps.Clone(m.Properties)
	maps.DeleteFunc(m.Properties, func(name, _ string) bool {
		return strings.EqualFold(name, "url") || strings.EqualFold(name, "maxResponseBodySize")
	})
	maps.Copy(rest, m.Properties)
	m.Properties = rest
	if err := d.HTTPSource.Init(ctx, m); err != nil {
		return err
	}
	client := *clientField.Of(d.HTTPSource)
	transport := client.Transport.(*http.Transport)
	transport.DialContext, transport.IdleConnTimeout = deadpeer.Dial, deadpeer.IdleHTTP
	d.transport.next = client.Transport
	client.Transport = d.transport
	d.changedURL = address != own.URL
	return nil
}

// Invoke implements bindings.OutputBinding.
func (d *driver) Invoke(ctx context.Context, req *bindings.InvokeRequest) (*bindings.InvokeResponse, error) {
	if d.invalidURL { // the parser's error would quote a part of the password
		return nil, secrettext.Advice("the metadata url is not a URL: percent-encode characters such as / ? # and spaces in its password")
	}
	resp, err := d.HTTPSource.Invoke(ctx, req)
	if large, ok := errors.AsType[*http.MaxBytesError](err); ok {
		return nil, fmt.Errorf("the response has more than %d bytes: raise maxResponseBodySize", large.Limit)
	}
	looksUp := req.Operation == bindings.GetOperation || req.Operation == bindings.DeleteOperation
	if looksUp && resp != nil && resp.Metadata["statusCode"] == "404" {
		err = errclass.Missing.Mark(err)
	}
	failed, ofURL := errors.AsType[*url.Error](err)
	if ofURL && failed.Op == "parse" { // the component's URL is valid, so the call's path is not
		failed.Err = errclass.Mistake.Mark(failed.Err)
	}
	if ofURL && d.changedURL {
		// The sidecar hides a URL from a secret only where an error quotes all of it.
		return nil, fmt.Errorf("%s: %w", failed.Op, failed.Err)
	}
	if err != nil && resp != nil {
		status, _ := strconv.Atoi(resp.Metadata["statusCode"])
		err = errclass.MarkStatus(err, status)
	}
	return resp, err
}

// ContentTypeOf returns the header Content-Type of a call. Only metadata that begins with a capital letter is a header.
func (*driver) ContentTypeOf(req *bindings.InvokeRequest) string {
	for name, value := range req.Metadata {
		if strings.HasPrefix(name, "C") && strings.EqualFold(name, "Content-Type") {
			return value
		}
	}
	return ""
}

// transport adds the query of the component's URL, limits responses, and repeats only requests with an idempotent method.
type transport struct {
	next        http.RoundTripper
	query       string
	maxResponse int64 // no limit unless it is positive
}

// RoundTrip implements http.RoundTripper.
func (t transport) RoundTrip(req *http.Request) (*http.Response, error) {
	req = req.Clone(req.Context())
	if t.query != "" && req.Response == nil { // a redirect names its whole URL, and may lead to another server
		req.URL.RawQuery = strings.TrimSuffix(t.query+"&"+req.URL.RawQuery, "&")
	}
	for _, name := range []string{"Idempotency-Key", "X-Idempotency-Key"} {
		if values, set := req.Header[name]; set && !app.Idempotent(req.Method) {
			delete(req.Header, name) // the transport knows only this spelling
			req.Header[strings.ToLower(name)] = values
		}
	}
	resp, err := t.next.RoundTrip(req)
	if err != nil && !isValid(req.Header) {
		return nil, errclass.Mistake.Mark(err)
	}
	if err == nil && t.maxResponse > 0 {
		resp.Body = http.MaxBytesReader(nil, resp.Body, t.maxResponse)
	}
	if err == nil && req.Method != http.MethodHead && resp.ContentLength >= memory.LargeBody {
		awaitRoom(req.Context(), req.URL.Host, resp)
	}
	return resp, err
}

// awaitRoom leaves a large response in its connection until the sidecar has memory for it. The call has had its
// effect, so it goes on if the wait fails, and before it could time out.
func awaitRoom(ctx context.Context, host string, resp *http.Response) {
	if deadline, limited := ctx.Deadline(); limited {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, time.Until(deadline)/2)
		defer cancel()
	}
	size := min(resp.ContentLength, defaultMaxResponse)
	_ = admission.Receive(ctx, memory.Responses, "the responses of "+host, size, func() int64 { return size })
}

func isValid(header http.Header) bool {
	for name, values := range header {
		if !httpguts.ValidHeaderFieldName(name) || !httpguts.ValidHeaderFieldValue(strings.Join(values, "")) {
			return false
		}
	}
	return true
}
