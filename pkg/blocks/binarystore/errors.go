package binarystore

import (
	"errors"
	"fmt"
	"net/http"

	"google.golang.org/grpc/codes"

	"github.com/hyperdapr/dapr/pkg/protocol/apierror"
	"github.com/hyperdapr/dapr/pkg/text/quantity"
)

// The error codes of the binary store API.
const (
	codeNotReady      = "ERR_BINARY_STORE_NOT_READY"
	codeStoreNotFound = "ERR_BINARY_STORE_NOT_FOUND"
	codeFileNotFound  = "ERR_BINARY_STORE_FILE_NOT_FOUND"
	codeExists        = "ERR_BINARY_STORE_FILE_EXISTS"
	codeTooLarge      = "ERR_BINARY_STORE_FILE_TOO_LARGE"
	codeFull          = "ERR_BINARY_STORE_FULL"
	codeRange         = "ERR_BINARY_STORE_RANGE"
	codeOtherVersion  = "ERR_BINARY_STORE_ETAG_MISMATCH"
	codeSet           = "ERR_BINARY_STORE_SET"
	codeGet           = "ERR_BINARY_STORE_GET"
	codeDelete        = "ERR_BINARY_STORE_DELETE"
	codeList          = "ERR_BINARY_STORE_LIST"
	codeMalformed     = "ERR_MALFORMED_REQUEST"
	codeBodyRead      = "ERR_BODY_READ"
)

// errStalled ends a transfer that has stood still for too long.
var errStalled = fmt.Errorf("no data was transferred for %s", patience)

// isMistake reports whether an operation has failed because of its caller.
func isMistake(err error) bool {
	_, ofContent := errors.AsType[contentError](err)
	return ofContent || errors.Is(err, ErrNotFound) || errors.Is(err, ErrExists) || errors.Is(err, ErrName) || errors.Is(err, ErrChanged)
}

// explain turns the result of an operation into that of the API. other is for the errors without a status of their own.
func explain(err error, other func(store, name string, err error) *apierror.Error, store, name string) error {
	content, ofContent := errors.AsType[contentError](err)
	switch {
	case err == nil:
		return nil
	case ofContent:
		return content.cause
	case errors.Is(err, ErrName):
		return errMalformed(err)
	case errors.Is(err, ErrNotFound):
		return apierror.New(codeFileNotFound, http.StatusNotFound, codes.NotFound, "file %q not found in binary store %s", name, store)
	case errors.Is(err, ErrExists):
		return apierror.New(codeExists, http.StatusConflict, codes.AlreadyExists,
			"file %q already exists in binary store %s: to replace it, use PUT or set overwrite", name, store)
	case errors.Is(err, ErrFull):
		return apierror.New(codeFull, http.StatusInsufficientStorage, codes.ResourceExhausted, "cannot write file %q to binary store %s: %w", name, store, err)
	}
	return other(store, name, err)
}

func errNotReady(store string, reason error) *apierror.Error {
	return apierror.New(codeNotReady, http.StatusInternalServerError, codes.FailedPrecondition, "binary store %s is declared but not ready: %w", store, reason)
}

func errStoreNotFound(store string) *apierror.Error {
	return apierror.New(codeStoreNotFound, http.StatusBadRequest, codes.InvalidArgument, "binary store %q not found", store)
}

func errMalformed(err error) *apierror.Error {
	return apierror.New(codeMalformed, http.StatusBadRequest, codes.InvalidArgument, "%w", err)
}

func errTooLarge(limit int64) *apierror.Error {
	return apierror.New(codeTooLarge, http.StatusRequestEntityTooLarge, codes.ResourceExhausted,
		"the file is larger than %s: raise maxSize in the binary store's component", quantity.Exact(limit))
}

func errRange(header, name string, size int64) *apierror.Error {
	return apierror.New(codeRange, http.StatusRequestedRangeNotSatisfiable, codes.OutOfRange,
		"the range %.100q selects nothing of file %q, which has %d bytes", header, name, size)
}

func errOtherVersion(name string) *apierror.Error {
	return apierror.New(codeOtherVersion, http.StatusPreconditionFailed, codes.FailedPrecondition,
		"the ETag of file %q is not in the header If-Match: the file was replaced, so download it from its beginning", name)
}

func errNotAbsent(store, name string) *apierror.Error {
	return apierror.New(codeExists, http.StatusPreconditionFailed, codes.AlreadyExists,
		"file %q already exists in binary store %s: to replace it, remove the header If-None-Match", name, store)
}

// errContent returns the error for an upload that its client has not completed.
func errContent(err error) *apierror.Error {
	if known, ok := errors.AsType[*apierror.Error](err); ok {
		return known
	}
	return apierror.New(codeBodyRead, http.StatusBadRequest, codes.InvalidArgument, "failed to read the content of the file: %w", err)
}

// errSequence has the status and the text that Dapr's clients know.
func errSequence(got, want uint64) *apierror.Error {
	return apierror.New(codeSet, http.StatusInternalServerError, codes.Internal, "invalid sequence number received: %d (expected: %d)", got, want)
}

func errSet(store, name string, err error) *apierror.Error {
	return apierror.New(codeSet, http.StatusInternalServerError, codes.Internal, "cannot write file %q to binary store %s: %w", name, store, err)
}

func errGet(store, name string, err error) *apierror.Error {
	return apierror.New(codeGet, http.StatusInternalServerError, codes.Internal, "cannot read file %q from binary store %s: %w", name, store, err)
}

func errDelete(store, name string, err error) *apierror.Error {
	return apierror.New(codeDelete, http.StatusInternalServerError, codes.Internal, "cannot delete file %q from binary store %s: %w", name, store, err)
}

func errList(store string, err error) *apierror.Error {
	return apierror.New(codeList, http.StatusInternalServerError, codes.Internal, "cannot list the files of binary store %s: %w", store, err)
}
