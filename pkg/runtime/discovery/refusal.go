package discovery

import (
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/protocol/symptom"
	"github.com/hyperdapr/dapr/pkg/runtime/app"
)

const (
	redirectAdvice = "the sidecar follows no redirect, so exempt this route from a redirect to HTTPS or to a sign-in page, or give the sidecar the HTTPS port with --app-protocol https"
	authAdvice     = "exempt this route from the app's authentication, or accept the header dapr-api-token, in which the sidecar sends the value of APP_API_TOKEN"
)

// refusal is a response that comes from the app's middleware, before the route. It does not show whether the app has the
// route, and stays the same until the app is changed.
type refusal struct{ status, advice string }

func (r *refusal) Error() string { return "the status is " + r.status + ": " + r.advice }

// RefusalOf returns an error for an HTTP status that redirects the request or demands authentication, and otherwise nil.
func RefusalOf(status int) error {
	switch {
	case status >= http.StatusMultipleChoices && status < http.StatusBadRequest:
		return &refusal{strconv.Itoa(status), redirectAdvice}
	case status == http.StatusUnauthorized, status == http.StatusForbidden:
		return &refusal{strconv.Itoa(status), authAdvice}
	}
	return nil
}

// WillRetry reports whether Follow repeats a request because of this error, although the request has reached the app.
// The caller logs such an error. Follow logs refusals, and the channel logs why the app is unreachable.
func WillRetry(err error) bool { return err != nil && !app.NotSent(err) && refusalIn(err) == nil }

// refusalIn returns the refusal of an HTTP or a gRPC app, or nil if err is none.
func refusalIn(err error) *refusal {
	if refused, ok := errors.AsType[*refusal](err); ok {
		return refused
	}
	if code := status.Code(err); code == codes.Unauthenticated || code == codes.PermissionDenied {
		return &refusal{code.String(), authAdvice}
	}
	return nil
}

// refusalReport shows the app's current refusal of a question, in the log once and among the symptoms while it lasts.
type refusalReport struct {
	o      *Options
	text   string
	remove func()
}

// set takes the result of a request that has reached the app.
func (r *refusalReport) set(err error) {
	text := ""
	if refused := refusalIn(err); refused != nil {
		text = fmt.Sprintf("the app responds to %s with %s, so the sidecar cannot learn %s: %s", r.o.Request, refused.status, r.o.Subject, refused.advice)
	}
	if text == r.text {
		return
	}
	if r.text != "" {
		r.remove()
	}
	r.text = text
	if text != "" {
		r.o.Log.Warn(text)
		subject := symptom.Subject{Kind: symptom.Discovery, Name: r.o.Request}
		r.remove = r.o.Symptoms.Show(symptom.Symptom{Subject: subject, Error: text, Since: time.Now()})
	}
}
