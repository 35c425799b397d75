package binarystore

import (
	"fmt"
	"net/http"
	"strings"
)

// This file has the headers that make a write conditional or partial. Ignoring one would destroy the version that it
// protects, or replace a file with a part of it. So each is either honoured or refused.

var (
	// conditionHeaders make a write conditional in RFC 9110, WebDAV, and the services of the drivers. RFC 9110 tells a
	// server to ignore If-Modified-Since, If-Range and Range in a write.
	conditionHeaders = []string{
		"If-Match", "If-None-Match", "If-Unmodified-Since", "If",
		"X-Amz-If-Match-Last-Modified-Time", "X-Amz-If-Match-Size", "X-Goog-If-Generation-Match", "X-Goog-If-Metageneration-Match", "X-Ms-If-Tags",
	}
	// partHeaders mark a partial write in RFC 9110, resumable uploads, SabreDAV, and the services of the drivers.
	partHeaders = []string{"Content-Range", "Upload-Offset", "Upload-Complete", "X-Update-Range", "X-Amz-Write-Offset-Bytes", "X-Ms-Range"}
)

// fieldValue returns the values of a header as one list.
func fieldValue(r *http.Request, name string) string {
	return strings.Join(r.Header.Values(name), ", ")
}

// createsOnly reports whether a request is an upload that must not replace a file.
func createsOnly(r *http.Request) bool {
	return r.Method != http.MethodDelete && fieldValue(r, "If-None-Match") == "*"
}

// isWholeFile reports whether the Content-Range of an upload says that its body is the whole file.
func isWholeFile(r *http.Request) bool {
	return r.ContentLength > 0 && fieldValue(r, "Content-Range") == fmt.Sprintf("bytes 0-%d/%d", r.ContentLength-1, r.ContentLength)
}

// checkWriteHeaders returns an error if an upload or a delete has a header that the block cannot honour.
func checkWriteHeaders(r *http.Request) error {
	for _, name := range conditionHeaders {
		honoured := name == "If-None-Match" && createsOnly(r)
		if fieldValue(r, name) != "" && !honoured {
			return errMalformed(fmt.Errorf(`the condition in the header %s is not supported, only "If-None-Match: *" in an upload: `+
				"remove the header to write or delete the file whatever its version", name))
		}
	}
	for _, name := range partHeaders {
		honoured := name == "Content-Range" && isWholeFile(r) || name == "Upload-Complete" && fieldValue(r, name) == "?1"
		if fieldValue(r, name) != "" && !honoured {
			return errMalformed(fmt.Errorf("the header %s selects a part of the file, but only whole files can be written or deleted: "+
				"remove the header, and upload the whole file", name))
		}
	}
	return nil
}
