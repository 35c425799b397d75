package cosmosdb

import (
	"bytes"
	"encoding/json"
	"errors"
	"math"
	"time"
	"unicode/utf8"

	"github.com/dapr/components-contrib/contenttype"
	"github.com/dapr/components-contrib/state"
	"github.com/dapr/components-contrib/state/utils"

	"github.com/hyperdapr/dapr/pkg/blocks/state/driver"
)

// maxDocument is the limit of the service for a document, in bytes.
const maxDocument = 2 << 20

// maxCopied is the size up to which a value fits into a document of 2 MB together with its copy in base64. A larger
// JSON object loses its white space, which is better than a refusal.
const maxCopied = 800 << 10

// document is a key with its value. Dapr ignores IsText and Exact, and removes them when it saves.
type document struct {
	Key       string          `json:"id"`
	Partition string          `json:"partitionKey"`
	Value     json.RawMessage `json:"value"`
	IsBinary  bool            `json:"isBinary"`           // Value is a string with the bytes in base64
	IsText    bool            `json:"isTextV1,omitempty"` // Value is a string, whose quotes are no part of the value
	Exact     []byte          `json:"exactV1,omitempty"`  // the JSON, if the service may lose digits or characters of Value
	TTL       *int64          `json:"ttl,omitempty"`
	ETag      string          `json:"_etag,omitempty"`
	Saved     int64           `json:"_ts,omitempty"`
}

// encode returns the document for a request.
func (s *store) encode(r *state.SetRequest, partition string) (_ []byte, err error) {
	d := document{Key: r.Key, Partition: partition}
	if d.TTL, err = utils.ParseTTL64(r.Metadata); err != nil {
		return nil, err
	}
	data, declared := r.Value.(json.RawMessage)
	isJSON := declared
	if !declared { // as in Dapr, queries see bytes that are a JSON object
		data, _ = r.Value.([]byte)
		isJSON = contenttype.IsJSONContentType(s.contentType) && bytes.HasPrefix(bytes.TrimSpace(data), []byte("{"))
		d.IsText = contenttype.IsStringContentType(s.contentType) && utf8.Valid(data)
	}
	decodable, exact := driver.DecodableJSON(data)
	switch {
	case isJSON && decodable && utf8.Valid(data):
		d.Value = data
		if !exact || !declared && len(data) <= maxCopied && !isCanonical(data) {
			d.Exact = data
		}
	case d.IsText:
		d.Value, err = json.Marshal(string(data))
	default:
		d.IsBinary = true
		d.Value, err = json.Marshal([]byte(data))
	}
	var encoded bytes.Buffer
	encoder := json.NewEncoder(&encoded)
	encoder.SetEscapeHTML(false)
	err = errors.Join(err, encoder.Encode(d))
	return encoded.Bytes(), err
}

// isCanonical reports whether a service that parses the JSON and writes it again has no reason to change a byte: it
// has no white space between its tokens, no escapes, no repeated names, and numbers in their usual form.
func isCanonical(data []byte) bool {
	var value any
	var again bytes.Buffer
	encoder := json.NewEncoder(&again)
	encoder.SetEscapeHTML(false)
	if bytes.ContainsRune(data, '\\') || json.Unmarshal(data, &value) != nil || encoder.Encode(value) != nil {
		return false
	}
	// The encoder sorts the names, which the service does not, so the order of the bytes does not count.
	return countBytes(data) == countBytes(bytes.TrimSpace(again.Bytes()))
}

func countBytes(data []byte) (counts [256]int) {
	for _, b := range data {
		counts[b]++
	}
	return counts
}

// data returns the value as it was saved.
func (d *document) data() (data []byte, err error) {
	var text string
	switch {
	case d.Exact != nil:
		return d.Exact, nil
	case d.IsBinary && json.Unmarshal(d.Value, &data) == nil:
		return data, nil
	case d.IsBinary || d.IsText: // Dapr also takes a binary value that is not in base64 for text
		err = json.Unmarshal(d.Value, &text)
		return []byte(text), err
	}
	return d.Value, nil
}

// contentType says whether queries see the value as JSON.
func (d *document) contentType() *string {
	if d.IsBinary || d.IsText {
		return new(driver.BytesType)
	}
	return new(driver.JSONType)
}

// expiry returns the end of the document's own time to live, if it has one.
func (d *document) expiry() (at time.Time, expires bool) {
	if d.TTL == nil || *d.TTL <= 0 {
		return time.Time{}, false
	}
	return time.Unix(d.Saved+min(*d.TTL, math.MaxInt32), 0), true
}

func (d *document) metadata() map[string]string {
	at, expires := d.expiry()
	if !expires {
		return nil
	}
	return map[string]string{state.GetRespMetaKeyTTLExpireTime: at.UTC().Format(time.RFC3339)}
}
