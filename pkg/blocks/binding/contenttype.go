package binding

import (
	"encoding/json"
	"mime"
	"strings"
	"unicode/utf8"

	contribmetadata "github.com/dapr/components-contrib/metadata"
	"golang.org/x/net/http/httpguts"
)

// contentTypeKey is the entry of the metadata that has the content type, where gRPC has no field for it.
const contentTypeKey = "contentType"

// contentType returns the type of the data of an event or of a response. A driver declares it in a field, which may
// be nil, or in the metadata. JSON counts as such unless it has a more exact type, because many senders, such as
// the RabbitMQ binding, label everything as text or bytes.
func contentType(data []byte, field *string, metadata map[string]string) string {
	declared, _ := contribmetadata.GetMetadataProperty(metadata, "Content-Type", contentTypeKey)
	if field != nil && *field != "" {
		declared = *field
	}
	media, _, err := mime.ParseMediaType(declared)
	known := err == nil && strings.Contains(media, "/") && httpguts.ValidHeaderFieldValue(declared)
	switch {
	case known && media != "text/plain" && media != "application/octet-stream":
		return declared
	case len(data) == 0 || json.Valid(data):
		return "application/json"
	case known:
		return declared
	case utf8.Valid(data):
		return "text/plain; charset=utf-8"
	}
	return "application/octet-stream"
}
