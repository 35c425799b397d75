package genai

import (
	"cmp"
	"net/url"
	"strconv"
	"strings"

	"go.opentelemetry.io/otel/attribute"
)

// ServerAttributes returns server.address and server.port, or nil if the text is no URL. The other parts of a URL can have credentials.
func ServerAttributes(address string) []attribute.KeyValue {
	u, err := url.Parse(strings.TrimSpace(address))
	if err != nil || u.Hostname() == "" {
		return nil
	}
	port, _ := strconv.Atoi(u.Port()) // 0 without one
	standard := 443
	if u.Scheme == "http" {
		standard = 80
	}
	return []attribute.KeyValue{attribute.String("server.address", u.Hostname()), attribute.Int("server.port", cmp.Or(port, standard))}
}
