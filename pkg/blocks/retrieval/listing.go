package retrieval

import (
	"cmp"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// These limit the items on a page of a listing.
const (
	defaultPageSize = 100
	maxPageSize     = 1000
)

// ErrCursor is a driver's error for a cursor that it cannot have returned.
var ErrCursor = status.Error(codes.InvalidArgument, "the continuation token is not from this store: start the listing again")

// PageSize returns the most items on a page. 0 selects the default, and more than the maximum the maximum.
func PageSize(given uint32) int { return int(min(cmp.Or(given, defaultPageSize), maxPageSize)) }

// Token returns the continuation token for a driver's cursor, or "" for "". It has a version, a checksum and the cursor.
// The checksum keeps a damaged token away from the driver, and also that of a listing with another scope.
func Token(cursor, scope string) string {
	if cursor == "" {
		return ""
	}
	sum := sha256.Sum256([]byte(scope + "\x00" + cursor))
	return fmt.Sprintf("1.%x.%s", sum[:8], base64.RawURLEncoding.EncodeToString([]byte(cursor)))
}

// Cursor is the inverse of Token.
func Cursor(token, scope string) (string, *Mistake) {
	cursor, err := base64.RawURLEncoding.DecodeString(token[strings.LastIndex(token, ".")+1:])
	if err != nil || Token(string(cursor), scope) != token {
		return "", Mistakef("continuation_token", "the continuation token does not belong to this listing: pass that of the previous page")
	}
	return string(cursor), nil
}
