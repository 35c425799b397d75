// Package stateerr has the errors of the state API, with their codes for HTTP and gRPC.
package stateerr

import (
	"errors"
	"net/http"
	"strconv"
	"strings"

	contrib "github.com/dapr/components-contrib/state"
	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"

	"github.com/hyperdapr/dapr/pkg/blocks/state/driver"
	"github.com/hyperdapr/dapr/pkg/protocol/apierror"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
)

// The error codes of the state API.
const (
	CodeNotConfigured    = "ERR_STATE_STORE_NOT_CONFIGURED"
	CodeNotFound         = "ERR_STATE_STORE_NOT_FOUND"
	CodeNotSupported     = "ERR_STATE_STORE_NOT_SUPPORTED"
	codeTooMany          = "ERR_STATE_STORE_TOO_MANY_TRANSACTIONS"
	codeUnknownOperation = "ERR_NOT_SUPPORTED_STATE_OPERATION"
	CodeMalformed        = "ERR_MALFORMED_REQUEST"
	CodeGet              = "ERR_STATE_GET"
	codeBulkGet          = "ERR_STATE_BULK_GET"
	codeSave             = "ERR_STATE_SAVE"
	codeDelete           = "ERR_STATE_DELETE"
	codeBulkDelete       = "ERR_STATE_BULK_DELETE"
	codeTransaction      = "ERR_STATE_TRANSACTION"
	codeOutbox           = "ERR_PUBLISH_OUTBOX"
	codeQuery            = "ERR_STATE_QUERY"
	codeKeys             = "ERR_STATE_KEYS"
)

// The reasons in the details of errors.
const (
	reasonNotConfigured  = "DAPR_STATE_NOT_CONFIGURED"
	reasonNotFound       = "DAPR_STATE_NOT_FOUND"
	reasonNoTransactions = "DAPR_STATE_TRANSACTIONS_NOT_SUPPORTED"
	reasonNoQueries      = "DAPR_STATE_QUERYING_NOT_SUPPORTED"
	reasonIllegalKey     = "DAPR_STATE_ILLEGAL_KEY"
	reasonTooMany        = "DAPR_STATE_TOO_MANY_TRANSACTIONS"
	reasonQueryFailed    = "DAPR_STATE_QUERY_FAILED"
)

// Clients compare the messages and details of many of these errors with those of Dapr.
// Do not change them.

// NotConfigured says that the app has no state store at all.
func NotConfigured(name string) *apierror.Error {
	return apierror.New(CodeNotConfigured, http.StatusInternalServerError, codes.FailedPrecondition,
		"state store %s is not configured", name).WithReason(reasonNotConfigured, nil)
}

// NotReady says that a store is declared, but cannot be used yet.
func NotReady(name string, reason error) *apierror.Error {
	return About(name, reasonNotConfigured, apierror.New(CodeNotConfigured, http.StatusInternalServerError, codes.FailedPrecondition,
		"state store %s is not ready: %w", name, reason))
}

// NotFound says that none of the app's stores has the name.
func NotFound(name string) *apierror.Error {
	return apierror.New(CodeNotFound, http.StatusBadRequest, codes.InvalidArgument,
		"state store %s is not found", name).WithReason(reasonNotFound, nil)
}

// NoDefault says that a request must name one of several stores.
func NoDefault(candidates []string) *apierror.Error {
	return apierror.New(CodeNotFound, http.StatusBadRequest, codes.InvalidArgument,
		"the request names no state store and there are several: %s; name one in the path (/v1.0/state/<store>) or call one component statestore",
		strings.Join(candidates, ", ")).WithReason(reasonNotFound, nil)
}

// EmptyKey says that a request lacks its key.
func EmptyKey(store string) *apierror.Error {
	return apierror.New(CodeMalformed, http.StatusBadRequest, codes.InvalidArgument,
		"key is empty in a request to state store %s", store).WithField("key", "must not be empty")
}

// EmptyKeyToSave has another code for gRPC than for HTTP, as in Dapr.
func EmptyKeyToSave(store string) *apierror.Error {
	e := EmptyKey(store)
	return e.WithStatus(e.WithReason(codeSave, nil).GRPCStatus())
}

// IllegalKey says that a key contains the separator of prefixes.
func IllegalKey(store, key string) *apierror.Error {
	e := About(store, reasonIllegalKey, apierror.New(CodeMalformed, http.StatusBadRequest, codes.InvalidArgument,
		"input key/keyPrefix '%s' can't contain '%s'", key, component.KeySeparator))
	return e.WithField(key, e.Message)
}

// KeyRule says that a key breaks the rule of the store's driver. what names the key.
func KeyRule(store, what string, rule *driver.KeyError) *apierror.Error {
	return About(store, reasonIllegalKey, apierror.New(CodeMalformed, http.StatusBadRequest, codes.InvalidArgument,
		"state store %s cannot take %s: %w", store, what, rule)).WithField("key", rule.Rule)
}

// orKeyRule returns e, unless its cause is a key that the driver has refused.
func orKeyRule(store string, e *apierror.Error) *apierror.Error {
	var rule *driver.KeyError
	if errors.As(e, &rule) {
		return KeyRule(store, "a key of the request", rule)
	}
	return e
}

// MalformedQuery says that a query cannot be parsed.
func MalformedQuery(err error) *apierror.Error {
	return apierror.New(CodeMalformed, http.StatusBadRequest, codes.InvalidArgument,
		"failed to parse the query: %w", err).WithField("query", "must be the JSON of a query")
}

// NoTransactions says that the driver does not support transactions.
func NoTransactions(store string) *apierror.Error {
	e := About(store, reasonNoTransactions, apierror.New(CodeNotSupported, http.StatusInternalServerError, codes.Unimplemented,
		"state store %s doesn't support transactions", store))
	e.Details = append(e.Details, &errdetails.Help{Links: []*errdetails.Help_Link{{
		Url:         "https://docs.dapr.io/reference/components-reference/supported-state-stores/",
		Description: "Check the list of state stores and the features they support",
	}}})
	return e
}

// NoTTL says that a write has a time to live, which the driver does not support.
func NoTTL(store string) *apierror.Error {
	return apierror.New(CodeNotSupported, http.StatusBadRequest, codes.InvalidArgument,
		"state store %s lacks the capability TTL, so the value would never expire, and nothing was saved: save it without ttlInSeconds, "+
			"or use a store with that capability. DynamoDB has it with the setting ttlAttributeName, and a pluggable store if its features list TTL",
		store).WithResource("state", store, "", "")
}

// NoETags says that a write has a condition, which the driver would ignore.
func NoETags(store string) *apierror.Error {
	return apierror.New(CodeNotSupported, http.StatusBadRequest, codes.InvalidArgument,
		"state store %s lacks the capability ETAG, so it cannot check the write's condition, and nothing was changed: write without an ETag and "+
			"without first-write, or use a store with that capability. A pluggable store has it if its features list ETAG",
		store).WithResource("state", store, "", "")
}

// NoQueries says that the driver does not support queries.
func NoQueries(store string) *apierror.Error {
	return About(store, reasonNoQueries, apierror.New(CodeNotSupported, http.StatusInternalServerError, codes.Internal,
		"state store does not support querying"))
}

// QueryEncrypted says that encrypted values cannot be queried.
func QueryEncrypted(store string) *apierror.Error {
	return About(store, reasonNoQueries, apierror.New(CodeNotSupported, http.StatusInternalServerError, codes.Internal,
		"state store %s cannot be queried: its values are encrypted", store))
}

// TooMany says that a transaction has more operations than the driver allows.
func TooMany(store string, count, limit int) *apierror.Error {
	return apierror.New(codeTooMany, http.StatusBadRequest, codes.InvalidArgument,
		"the transaction contains %d operations, which is more than what the state store supports: %d", count, limit).
		WithReason(reasonTooMany, map[string]string{
			"currentOpsTransaction": strconv.Itoa(count), "maxOpsPerTransaction": strconv.Itoa(limit),
		}).WithResource("state", store, "", "")
}

// UnknownOperation says that an operation is neither an upsert nor a delete.
func UnknownOperation(name string) *apierror.Error {
	return apierror.New(codeUnknownOperation, http.StatusBadRequest, codes.InvalidArgument,
		"operation %q is not one of upsert, delete", name)
}

// Get wraps the error of reading one key.
func Get(store, key string, err error) *apierror.Error {
	if rich := asRich(err); rich != nil {
		return rich.quoted(CodeGet, "fail to get "+key+" from state store "+store)
	}
	return orKeyRule(store, About(store, CodeGet, apierror.New(CodeGet, http.StatusInternalServerError, codes.Internal,
		"failed to get %s from state store %s: %w", key, store, err)))
}

// BulkGet wraps the error of reading several keys.
func BulkGet(store string, err error) *apierror.Error {
	return orKeyRule(store, orRich(apierror.New(codeBulkGet, http.StatusInternalServerError, codes.Internal,
		"failed to get keys from state store %s: %w", store, err)))
}

// BulkSize says that the values of a bulk read exceed maxBytes.
func BulkSize(store string, maxBytes int) *apierror.Error {
	return apierror.New(codeBulkGet, http.StatusBadRequest, codes.ResourceExhausted,
		"the values from state store %s have more than %d MiB together: read fewer keys at a time", store, maxBytes>>20)
}

// Save wraps the error of a save. An ETag mismatch has the status 409.
func Save(store string, err error) *apierror.Error {
	if rich := asRich(err); rich != nil {
		return rich.quoted(codeSave, "failed saving state in state store "+store)
	}
	httpStatus, grpcCode := writeStatus(err)
	return orKeyRule(store, apierror.New(codeSave, httpStatus, grpcCode, "failed to save state in state store %s: %w", store, err))
}

// Delete wraps the error of deleting one key. An ETag mismatch has the status 409.
func Delete(store, key string, err error) *apierror.Error {
	if rich := asRich(err); rich != nil {
		return rich.quoted(codeDelete, "failed deleting state with key "+key)
	}
	httpStatus, grpcCode := writeStatus(err)
	return orKeyRule(store, apierror.New(codeDelete, httpStatus, grpcCode, "failed to delete %s in state store %s: %w", key, store, err))
}

// DeleteBulk wraps the error of deleting several keys. An ETag mismatch has the status 409.
func DeleteBulk(store string, err error) *apierror.Error {
	httpStatus, grpcCode := writeStatus(err)
	return orKeyRule(store, orRich(apierror.New(codeBulkDelete, httpStatus, grpcCode, "failed to delete keys in state store %s: %w", store, err)))
}

// Transaction has the same status for all causes, also for an etag that does not
// match: clients expect that.
func Transaction(store string, err error) *apierror.Error {
	return orKeyRule(store, orRich(apierror.New(codeTransaction, http.StatusInternalServerError, codes.Internal,
		"failed to execute the transaction in state store %s: %w", store, err)))
}

// Outbox says that a transaction has not begun, because a pub/sub component does not take its events.
func Outbox(store, pubsub string, err error) *apierror.Error {
	return apierror.New(codeOutbox, http.StatusInternalServerError, codes.Internal,
		"failed to publish the outbox message to pub/sub %s, so nothing was saved in state store %s: %w", pubsub, store, err)
}

// Query wraps the error of a query.
func Query(store string, err error) *apierror.Error {
	if rich := asRich(err); rich != nil {
		return rich.quoted(codeQuery, "state store "+store+" query failed").WithBody(rich.kit.JSONErrorValue())
	}
	return About(store, reasonQueryFailed, apierror.New(codeQuery, http.StatusInternalServerError, codes.Internal,
		"state store %s query failed: %w", store, err))
}

// ErrCannotList is wrapped by the error of a list operation if the store's driver cannot
// list keys.
var ErrCannotList = errors.New("cannot list its keys")

// NoKeys says that the driver cannot list keys. It wraps ErrCannotList.
func NoKeys(store string) *apierror.Error {
	return apierror.New(CodeNotSupported, http.StatusInternalServerError, codes.Internal, "state store %s %w", store, ErrCannotList)
}

// Keys wraps the error of listing keys.
func Keys(store string, err error) *apierror.Error {
	return orKeyRule(store, orRich(apierror.New(codeKeys, http.StatusInternalServerError, codes.Internal, "failed to list the keys of state store %s: %w", store, err)))
}

// About adds the reason and the store to the details.
func About(store, reason string, e *apierror.Error) *apierror.Error {
	return e.WithReason(reason, nil).WithResource("state", store, "", "")
}

// writeStatus returns the HTTP and gRPC status of a failed write.
func writeStatus(err error) (int, codes.Code) {
	var etag *contrib.ETagError
	if !errors.As(err, &etag) {
		return http.StatusInternalServerError, codes.Internal
	}
	if etag.Kind() == contrib.ETagInvalid {
		return http.StatusBadRequest, codes.InvalidArgument
	}
	return http.StatusConflict, codes.Aborted
}
