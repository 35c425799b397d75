package broker

import (
	"net/url"
	"strings"

	"github.com/hyperdapr/dapr/pkg/text/secrettext"
)

const encodingAdvice = "percent-encode special characters in the password, such as %2F for / and %23 for #"

// ParseURL parses a broker's URL from a component setting, and keeps the password out of its error. ParseURL tolerates
// spaces in the password, and the trailing newline of a secret that was read from a file.
func ParseURL(text string) (*url.URL, error) {
	u, err := url.Parse(strings.ReplaceAll(strings.TrimSpace(text), " ", "%20"))
	if err != nil {
		return nil, secrettext.Advice("it is not a URL: " + encodingAdvice) // url.Parse's error would reveal the password
	}
	return u, nil
}

// ConnectError returns the error of a failed connection in a form that can be logged. One of / ? # in a password ends
// the host early: in amqp://ann:12/34@host, the address is "ann:12", so the dialer's error would show part of the
// password.
func ConnectError(u *url.URL, err error) error {
	if strings.Contains(u.Path+u.RawQuery+u.Fragment, "@") {
		return &hiddenError{secrettext.Advice("the connection has failed, and the URL has an @ after its host: " + encodingAdvice), err}
	}
	return err
}

// hiddenError replaces the text of an error that may contain a password. errors.Is still finds the original.
type hiddenError struct {
	error
	cause error
}

func (h *hiddenError) Unwrap() []error { return []error{h.error, h.cause} }
