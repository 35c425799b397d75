package state

import (
	"errors"
	"net/http"
	"strconv"
	"strings"

	contrib "github.com/dapr/components-contrib/state"
	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"

	"github.com/hyperdapr/dapr/pkg/apierror"
	"github.com/hyperdapr/dapr/pkg/runtime/state/keyrule"
)

// The error codes of the state API.
const (
	codeNotConfigured    = "ERR_STATE_STORE_NOT_CONFIGURED"
	codeNotFound         = "ERR_STATE_STORE_NOT_FOUND"
	codeNotSupported     = "ERR_STATE_STORE_NOT_SUPPORTED"
	codeTooMany          = "ERR_STATE_STORE_TOO_MANY_TRANSACTIONS"
	codeUnknownOperation = "ERR_NOT_SUPPORTED_STATE_OPERATION"
	codeMalformed        = "ERR_MALFORMED_REQUEST"
	codeGet              = "ERR_STATE_GET"
	codeBulkGet          = "ERR_STATE_BULK_GET"
	codeSave             = "ERR_STATE_SAVE"
	codeDelete           = "ERR_STATE_DELETE"
	codeBulkDelete       = "ERR_STATE_BULK_DELETE"
	codeTransaction      = "ERR_STATE_TRANSACTION"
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

func errNotConfigured(name string) *apierror.Error {
	return apierror.New(codeNotConfigured, http.StatusInternalServerError, codes.FailedPrecondition,
		"state store %s is not configured", name).WithReason(reasonNotConfigured, nil)
}

func errNotReady(name string, reason error) *apierror.Error {
	return about(name, reasonNotConfigured, apierror.New(codeNotConfigured, http.StatusInternalServerError, codes.FailedPrecondition,
		"state store %s is not ready: %w", name, reason))
}

func errNotFound(name string) *apierror.Error {
	return apierror.New(codeNotFound, http.StatusBadRequest, codes.InvalidArgument,
		"state store %s is not found", name).WithReason(reasonNotFound, nil)
}

func errNoDefault(candidates []string) *apierror.Error {
	return apierror.New(codeNotFound, http.StatusBadRequest, codes.InvalidArgument,
		"the request names no state store and there are several: %s; name one in the path (/v1.0/state/<store>) or call one component statestore",
		strings.Join(candidates, ", ")).WithReason(reasonNotFound, nil)
}

func errEmptyKey(store string) *apierror.Error {
	return apierror.New(codeMalformed, http.StatusBadRequest, codes.InvalidArgument,
		"key is empty in a request to state store %s", store).WithField("key", "must not be empty")
}

// errEmptyKeyToSave has another code for gRPC than for HTTP, as in Dapr.
func errEmptyKeyToSave(store string) *apierror.Error {
	e := errEmptyKey(store)
	return e.WithStatus(e.WithReason(codeSave, nil).GRPCStatus())
}

func errIllegalKey(store, key string) *apierror.Error {
	e := about(store, reasonIllegalKey, apierror.New(codeMalformed, http.StatusBadRequest, codes.InvalidArgument,
		"input key/keyPrefix '%s' can't contain '%s'", key, separator))
	return e.WithField(key, e.Message)
}

// errKeyRule says that a key breaks the rule of the store's driver. what names the key.
func errKeyRule(store, what string, rule *keyrule.Error) *apierror.Error {
	return about(store, reasonIllegalKey, apierror.New(codeMalformed, http.StatusBadRequest, codes.InvalidArgument,
		"state store %s cannot take %s: %w", store, what, rule)).WithField("key", rule.Rule)
}

// orKeyRule returns e, unless its cause is a key that the driver has refused.
func orKeyRule(store string, e *apierror.Error) *apierror.Error {
	var rule *keyrule.Error
	if errors.As(e, &rule) {
		return errKeyRule(store, "a key of the request", rule)
	}
	return e
}

func errMalformedQuery(err error) *apierror.Error {
	return apierror.New(codeMalformed, http.StatusBadRequest, codes.InvalidArgument,
		"failed to parse the query: %w", err).WithField("query", "must be the JSON of a query")
}

func errNoTransactions(store string) *apierror.Error {
	e := about(store, reasonNoTransactions, apierror.New(codeNotSupported, http.StatusInternalServerError, codes.Unimplemented,
		"state store %s doesn't support transactions", store))
	e.Details = append(e.Details, &errdetails.Help{Links: []*errdetails.Help_Link{{
		Url:         "https://docs.dapr.io/reference/components-reference/supported-state-stores/",
		Description: "Check the list of state stores and the features they support",
	}}})
	return e
}

func errNoQueries(store string) *apierror.Error {
	return about(store, reasonNoQueries, apierror.New(codeNotSupported, http.StatusInternalServerError, codes.Internal,
		"state store does not support querying"))
}

func errQueryEncrypted(store string) *apierror.Error {
	return about(store, reasonNoQueries, apierror.New(codeNotSupported, http.StatusInternalServerError, codes.Internal,
		"state store %s cannot be queried: its values are encrypted", store))
}

func errTooMany(store string, count, limit int) *apierror.Error {
	return apierror.New(codeTooMany, http.StatusBadRequest, codes.InvalidArgument,
		"the transaction contains %d operations, which is more than what the state store supports: %d", count, limit).
		WithReason(reasonTooMany, map[string]string{
			"currentOpsTransaction": strconv.Itoa(count), "maxOpsPerTransaction": strconv.Itoa(limit),
		}).WithResource("state", store, "", "")
}

func errUnknownOperation(name string) *apierror.Error {
	return apierror.New(codeUnknownOperation, http.StatusBadRequest, codes.InvalidArgument,
		"operation %q is not one of upsert, delete", name)
}

func errGet(store, key string, err error) *apierror.Error {
	if rich := asRich(err); rich != nil {
		return rich.quoted(codeGet, "fail to get "+key+" from state store "+store)
	}
	return orKeyRule(store, about(store, codeGet, apierror.New(codeGet, http.StatusInternalServerError, codes.Internal,
		"failed to get %s from state store %s: %w", key, store, err)))
}

func errBulkGet(store string, err error) *apierror.Error {
	return orKeyRule(store, orRich(apierror.New(codeBulkGet, http.StatusInternalServerError, codes.Internal,
		"failed to get keys from state store %s: %w", store, err)))
}

func errBulkSize(store string) *apierror.Error {
	return apierror.New(codeBulkGet, http.StatusBadRequest, codes.ResourceExhausted,
		"the values from state store %s have more than %d MiB together: read fewer keys at a time", store, maxBulkSize>>20)
}

func errSave(store string, err error) *apierror.Error {
	if rich := asRich(err); rich != nil {
		return rich.quoted(codeSave, "failed saving state in state store "+store)
	}
	httpStatus, grpcCode := writeStatus(err)
	return orKeyRule(store, apierror.New(codeSave, httpStatus, grpcCode, "failed to save state in state store %s: %w", store, err))
}

func errDelete(store, key string, err error) *apierror.Error {
	if rich := asRich(err); rich != nil {
		return rich.quoted(codeDelete, "failed deleting state with key "+key)
	}
	httpStatus, grpcCode := writeStatus(err)
	return orKeyRule(store, apierror.New(codeDelete, httpStatus, grpcCode, "failed to delete %s in state store %s: %w", key, store, err))
}

func errDeleteBulk(store string, err error) *apierror.Error {
	httpStatus, grpcCode := writeStatus(err)
	return orKeyRule(store, orRich(apierror.New(codeBulkDelete, httpStatus, grpcCode, "failed to delete keys in state store %s: %w", store, err)))
}

// errTransaction has the same status for all causes, also for an etag that does not
// match: clients expect that.
func errTransaction(store string, err error) *apierror.Error {
	return orKeyRule(store, orRich(apierror.New(codeTransaction, http.StatusInternalServerError, codes.Internal,
		"failed to execute the transaction in state store %s: %w", store, err)))
}

func errQuery(store string, err error) *apierror.Error {
	if rich := asRich(err); rich != nil {
		return rich.quoted(codeQuery, "state store "+store+" query failed").WithBody(rich.kit.JSONErrorValue())
	}
	return about(store, reasonQueryFailed, apierror.New(codeQuery, http.StatusInternalServerError, codes.Internal,
		"state store %s query failed: %w", store, err))
}

// ErrCannotList is wrapped by the error of a list operation if the store's driver cannot
// list keys.
var ErrCannotList = errors.New("cannot list its keys")

func errNoKeys(store string) *apierror.Error {
	return apierror.New(codeNotSupported, http.StatusInternalServerError, codes.Internal, "state store %s %w", store, ErrCannotList)
}

// errNoLister is errNoKeys for an operation that must not start an expensive scan.
func (s *store) errNoLister() *apierror.Error {
	if s.keyScanner == nil {
		return errNoKeys(s.name)
	}
	return apierror.New(codeNotSupported, http.StatusInternalServerError, codes.Internal,
		"state store %s %w for this operation, only for `dapr state`", s.name, ErrCannotList)
}

func errKeys(store string, err error) *apierror.Error {
	return orKeyRule(store, orRich(apierror.New(codeKeys, http.StatusInternalServerError, codes.Internal, "failed to list the keys of state store %s: %w", store, err)))
}

func errKeysLimit(limit string) *apierror.Error {
	return apierror.New(codeMalformed, http.StatusBadRequest, codes.InvalidArgument, "limit %q is not a number from 1 to %d", limit, maxKeys)
}

// about adds the reason and the store to the details.
func about(store, reason string, e *apierror.Error) *apierror.Error {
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
