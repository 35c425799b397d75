package mongodb

import (
	"bytes"
	"encoding/json"
	"slices"
	"strconv"
	"strings"
	"time"

	"go.mongodb.org/mongo-driver/bson"
	"go.mongodb.org/mongo-driver/bson/primitive"

	"github.com/hyperdapr/dapr/pkg/blocks/state/driver"
)

// document is a key with its value.
type document struct {
	Key string `bson:"_id"`
	// Value is decoded JSON, so that queries see its fields. But a string has the bytes of the
	// value: those of a JSON string include the quotes.
	Value   any        `bson:"value"`
	ETag    string     `bson:"_etag"`
	Expires *time.Time `bson:"_ttl"`
	Exact   exactValue `bson:"_exact_v1"`
}

const exactField = "_exact_v1"

// exactValue is beside a decoded value that has lost digits or characters.
type exactValue struct {
	// ETag is the document's ETag at this write. It goes stale when Dapr changes the value, which leaves this field.
	ETag string `bson:"etag"`
	JSON []byte `bson:"json"`
}

// encode returns a document's Value for a []byte or a json.RawMessage. exact is the JSON if Value differs from it.
func encode(value any) (_ any, exact []byte) {
	text, isJSON := value.(json.RawMessage)
	if !isJSON {
		data, _ := value.([]byte)
		return string(data), nil
	}
	decodable, isExact := driver.DecodableJSON(text)
	if !decodable {
		return string(text), nil
	}
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.UseNumber()
	decoded := fromJSON(decoder)
	if _, isString := decoded.(string); isString {
		return string(text), nil
	}
	if !isExact || changesNumbers(decoded) {
		exact = text
	}
	return decoded, exact
}

// changesNumbers reports whether a decoded value has a number that would come back in another form, such as 1.0 as 1.
func changesNumbers(value any) bool {
	switch value := value.(type) {
	case bson.D:
		return slices.ContainsFunc(value, func(field bson.E) bool { return changesNumbers(field.Value) })
	case bson.A:
		return slices.ContainsFunc(value, changesNumbers)
	case json.Number:
		if n, err := value.Int64(); err == nil {
			return strconv.FormatInt(n, 10) != string(value)
		}
		f, _ := value.Float64()
		text, _ := json.Marshal(f)
		return string(text) != string(value)
	}
	return false
}

// fromJSON reads one value, and keeps the order of its fields. The JSON must be valid. The client's own parser
// would take an object such as {"$date": 1} for a type of MongoDB.
func fromJSON(decoder *json.Decoder) any {
	token, _ := decoder.Token()
	switch token {
	case json.Delim('{'):
		object, positions := bson.D{}, make(map[string]int)
		for decoder.More() {
			name, _ := fromJSON(decoder).(string)
			if _, repeated := positions[name]; !repeated { // the server refuses a second field, so the last value stays
				positions[name], object = len(object), append(object, bson.E{Key: name})
			}
			object[positions[name]].Value = fromJSON(decoder)
		}
		_, _ = decoder.Token()
		return object
	case json.Delim('['):
		array := bson.A{}
		for decoder.More() {
			array = append(array, fromJSON(decoder))
		}
		_, _ = decoder.Token()
		return array
	}
	return token // the client writes a json.Number as an integer if it is one
}

// data returns the value as it was saved.
func (d *document) data() ([]byte, error) {
	if d.Exact.JSON != nil && d.Exact.ETag == d.ETag {
		return d.Exact.JSON, nil
	}
	switch value := d.Value.(type) {
	case string:
		return []byte(value), nil
	case primitive.Binary: // the first release saved JSON like this
		return value.Data, nil
	}
	var w jsonWriter
	err := w.write(d.Value)
	return w.Bytes(), err
}

// contentType is nil for the forms in which both JSON and other bytes are saved.
func (d *document) contentType() *string {
	switch value := d.Value.(type) {
	case primitive.Binary:
		return nil
	case string:
		if strings.HasPrefix(value, `"`) {
			return nil
		}
		return new(driver.BytesType)
	}
	return new(driver.JSONType)
}

// jsonWriter is the reverse of fromJSON.
type jsonWriter struct{ bytes.Buffer }

func (w *jsonWriter) write(value any) error {
	switch value := value.(type) {
	case bson.D:
		w.WriteByte('{')
		for i, field := range value {
			if i > 0 {
				w.WriteByte(',')
			}
			_ = w.write(field.Key) // a string cannot fail
			w.WriteByte(':')
			if err := w.write(field.Value); err != nil {
				return err
			}
		}
		return w.WriteByte('}')
	case bson.A:
		w.WriteByte('[')
		for i, element := range value {
			if i > 0 {
				w.WriteByte(',')
			}
			if err := w.write(element); err != nil {
				return err
			}
		}
		return w.WriteByte(']')
	}
	encoder := json.NewEncoder(w)
	encoder.SetEscapeHTML(false)
	if err := encoder.Encode(value); err != nil {
		return err
	}
	w.Truncate(w.Len() - 1) // the line break
	return nil
}
