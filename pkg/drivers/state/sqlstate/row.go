package sqlstate

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"math"
	"strconv"
	"time"

	"github.com/dapr/components-contrib/state"

	"github.com/hyperdapr/dapr/pkg/blocks/state/driver"
)

// JSON returns the value for a JSON column, in which Dapr keeps binary values as strings in base64.
func (w *Write) JSON() string {
	if w.Binary {
		return `"` + base64.StdEncoding.EncodeToString(w.Value) + `"`
	}
	return string(w.Value)
}

// Row is a value that has not expired.
type Row struct {
	Key   string
	Value []byte
	// InBase64 says that Value is a JSON string with the value in base64.
	InBase64 bool
	ETag     *string
	// Expires is nil if the value stays.
	Expires *time.Time

	contentType *string
}

// Data returns the app's value.
func (r *Row) Data() (data []byte, err error) {
	if !r.InBase64 {
		return r.Value, nil
	}
	if err := json.Unmarshal(r.Value, &data); err != nil {
		return nil, fmt.Errorf("the row of %s has isbinary, but no value in base64: %w", r.Key, err)
	}
	return data, nil
}

func (r *Row) metadata() map[string]string {
	if r.Expires == nil {
		return nil
	}
	return map[string]string{state.GetRespMetaKeyTTLExpireTime: r.Expires.UTC().Format(time.RFC3339)}
}

// GetResponse returns the response for the rows of one key.
func GetResponse(rows []Row) (*state.GetResponse, error) {
	if len(rows) == 0 {
		return &state.GetResponse{}, nil
	}
	data, err := rows[0].Data()
	if err != nil {
		return nil, err
	}
	return &state.GetResponse{Data: data, ETag: rows[0].ETag, Metadata: rows[0].metadata()}, nil
}

// BulkGetResponses returns a response for each request, in the same order.
func BulkGetResponses(requests []state.GetRequest, rows []Row) []state.BulkGetResponse {
	byKey := make(map[string]*Row, len(rows))
	for i := range rows {
		byKey[rows[i].Key] = &rows[i]
	}
	responses := make([]state.BulkGetResponse, len(requests))
	for i, r := range requests {
		responses[i].Key = r.Key
		row := byKey[r.Key]
		if row == nil {
			continue
		}
		data, err := row.Data()
		if err != nil {
			responses[i].Error = err.Error()
			continue
		}
		responses[i] = state.BulkGetResponse{Key: r.Key, Data: data, ETag: row.ETag, Metadata: row.metadata(), ContentType: row.contentType}
	}
	return responses
}

// TypedResponses is BulkGetResponses for a table that records whether a value is JSON.
func TypedResponses(requests []state.GetRequest, rows []Row) []state.BulkGetResponse {
	asJSON, asBytes := new(driver.JSONType), new(driver.BytesType)
	for i := range rows {
		rows[i].contentType = asJSON
		if rows[i].InBase64 {
			rows[i].contentType = asBytes
		}
	}
	return BulkGetResponses(requests, rows)
}

// Keys returns the key of each request.
func Keys(requests []state.GetRequest) []string {
	keys := make([]string, len(requests))
	for i := range requests {
		keys[i] = requests[i].Key
	}
	return keys
}

// ListedKey is a key with its row_id, which orders the pages of keys.
type ListedKey struct {
	Key   string
	RowID int64
}

// KeysLike returns a page of keys. list returns at most limit keys that match the pattern and come after a row_id.
func KeysLike(r *state.KeysLikeRequest, list func(after, limit int64) ([]ListedKey, error)) (page *state.KeysLikeResponse, err error) {
	if r.Pattern == "" {
		return nil, state.ErrKeysLikeEmptyPattern
	}
	var after int64
	if r.ContinuationToken != nil && *r.ContinuationToken != "" {
		if after, err = strconv.ParseInt(*r.ContinuationToken, 10, 64); err != nil {
			return nil, fmt.Errorf("invalid continue token: %w", err)
		}
	}
	size := int64(math.MaxUint32)
	if r.PageSize != nil && *r.PageSize > 0 {
		size = int64(*r.PageSize)
	}
	listed, err := list(after, size+1) // one more tells whether a page follows
	if err != nil {
		return nil, err
	}
	page = &state.KeysLikeResponse{Keys: make([]string, 0, len(listed))}
	if int64(len(listed)) > size {
		listed = listed[:size]
		page.ContinuationToken = new(strconv.FormatInt(listed[size-1].RowID, 10))
	}
	for _, l := range listed {
		page.Keys = append(page.Keys, l.Key)
	}
	return page, nil
}

// CleanupInterval returns how often expired values are deleted, for the text and the decoded value of the setting. A
// result that is not positive means never.
func CleanupInterval(text string, decoded time.Duration) time.Duration {
	if text == "" {
		return time.Hour
	}
	return decoded
}
