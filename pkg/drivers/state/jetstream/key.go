package jetstream

import (
	"encoding/base64"
	"regexp"
	"strings"

	"github.com/hyperdapr/dapr/pkg/blocks/state/driver"
)

// encoded begins a part of a key that is stored in base64.
const encoded = "=base64-v1="

var validInNATS = regexp.MustCompile(`^[-/_=a-zA-Z0-9]+(\.[-/_=a-zA-Z0-9]+)*$`)

// storedKey returns the key in the bucket. As in Dapr, a dot stands for each "||". A part that NATS would refuse, and
// that Dapr therefore cannot have stored, is encoded. The other parts stay, so that permissions for a prefix apply.
func storedKey(key string) string {
	parts := strings.Split(key, "||")
	for i, part := range parts {
		if !validInNATS.MatchString(part) || strings.Contains(part, encoded) {
			parts[i] = encoded + base64.RawURLEncoding.EncodeToString([]byte(part))
		}
	}
	return strings.Join(parts, ".")
}

// CheckKey implements driver.KeyChecker. The server closes the connection after a line that exceeds its max_control_line.
// A request's line has the key, the bucket's name twice, and an address for the response.
func (s *store) CheckKey(key string) error {
	const maxControlLine, rest = 4096, 96
	limit := maxControlLine - rest - 2*len(s.settings.Bucket)
	if length := len(storedKey(key)); length > limit {
		return driver.KeyErrorf("a key must have at most %d bytes with its prefix and in the encoding for NATS, and this one has %d", limit, length)
	}
	return nil
}
