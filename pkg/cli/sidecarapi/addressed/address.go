// Package addressed identifies the sidecars that the user names by address, such as those in containers. It uses only
// their HTTP API.
package addressed

import (
	"cmp"
	"errors"
	"net"
	"net/url"
	"strconv"
	"strings"

	"github.com/hyperdapr/dapr/pkg/cli/sidecarapi"
	"github.com/hyperdapr/dapr/pkg/security"
)

// Flag names the sidecars.
const Flag = "sidecars"

// Variable sets Flag.
const Variable = "DAPR_SIDECARS"

// Supports reports whether a command, such as "state get", works with nothing but the HTTP API of running sidecars.
// Further words are ignored.
func Supports(words []string) bool {
	if len(words) == 0 {
		return false
	}
	switch words[0] {
	case "state": // A transfer starts a sidecar of its own.
		return len(words) == 1 || words[1] != "export" && words[1] != "import"
	case "list", "invoke", "publish", "subscribe", "topics", "actor", "workflow", "search", "vector", "binarystore", "doctor", "dashboard":
		return true
	}
	return false
}

// address is a value of Flag.
type address struct {
	// appID is "" unless the user has given it.
	appID    string
	hostPort string
	tls      bool
}

// errSyntax does not quote the value, which may have a password.
var errSyntax = errors.New("write the address of a sidecar's HTTP API as HOST:PORT, http://HOST:PORT or https://HOST:PORT, optionally after APP-ID=")

func parse(text string) (a address, err error) {
	if id, rest, named := strings.Cut(text, "="); named {
		if id == "" || security.CheckAppID(id) != nil {
			return a, errSyntax
		}
		a.appID, text = id, rest
	}
	scheme, rest, isURL := strings.Cut(text, "://")
	if !isURL {
		scheme, rest = "", text
	}
	defaultPort, known := map[string]string{"": "", "http": "80", "https": "443"}[scheme]
	u, err := url.Parse("//" + rest)
	if err != nil || !known || u.Hostname() == "" || u.Host != strings.TrimSuffix(rest, "/") {
		return a, errSyntax
	}
	port := cmp.Or(u.Port(), defaultPort)
	if n, err := strconv.ParseUint(port, 10, 16); err != nil || n == 0 {
		return a, errSyntax
	}
	a.hostPort = net.JoinHostPort(u.Hostname(), port)
	a.tls = scheme == "https"
	return a, nil
}

func (a address) client(token string) sidecarapi.Client {
	c := sidecarapi.At(a.hostPort)
	if a.tls {
		c = sidecarapi.AtTLS(a.hostPort)
	}
	c.Token = token
	return c
}
