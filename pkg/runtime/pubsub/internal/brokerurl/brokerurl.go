// Package brokerurl reads the URL of a broker, and keeps all parts of its password out of errors.
package brokerurl

import (
	"errors"
	"fmt"
	"net/url"
	"strings"
)

const advice = "percent-encode special characters in the password, such as %2F for / and %23 for #"

// Parse returns the URL in a setting. It accepts spaces in the password, and the line break after a secret from a file.
func Parse(text string) (*url.URL, error) {
	u, err := url.Parse(strings.ReplaceAll(strings.TrimSpace(text), " ", "%20"))
	if err != nil {
		return nil, fmt.Errorf("it is not a URL: %s", advice) // the parser quotes what it cannot read
	}
	return u, nil
}

// ConnectError returns the error of a failed connection in a form that can be logged. A password that
// has one of / ? # ends the host early, so the address in the error would be a part of it.
func ConnectError(u *url.URL, err error) error {
	if strings.Contains(u.Path+u.RawQuery+u.Fragment, "@") {
		return &hidden{errors.New("the connection has failed, and the URL has an @ after its host: " + advice), err}
	}
	return err
}

// hidden has the text of one error, and wraps another.
type hidden struct {
	error
	cause error
}

func (h *hidden) Unwrap() error { return h.cause }
