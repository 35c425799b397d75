package meilisearch

import (
	"context"
	"encoding/json"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

const (
	// maxShift is how far writes may move the position of a listing between two pages, in documents.
	maxShift = 10000
	// maxRelocations limits how often one page looks for its position.
	maxRelocations = 5
)

var errLostPosition = status.Error(codes.Aborted, "the listing has lost its position, because Meilisearch has deleted its next document or very many others: start it again")

// listPage returns a page of documents in the server's order.
//
// Meilisearch pages only by offset, which writes can shift. So the cursor is an offset and the ID of the document that
// is expected there. Writes do not change the order of the documents that stay.
func listPage[Document any](ctx context.Context, c *client, index, cursor string, limit int, withVectors bool) (documents []Document, next string, err error) {
	offset, firstID := 0, ""
	if cursor != "" {
		var number string
		number, firstID, _ = strings.Cut(cursor, ":")
		if offset, err = strconv.Atoi(number); err != nil || offset < 0 || firstID == "" {
			return nil, "", status.Error(codes.InvalidArgument, "the continuation token is not from this store: start the listing again")
		}
	}
	for relocations := 0; relocations <= maxRelocations; {
		request := object{"offset": offset, "limit": limit + 1}
		if withVectors {
			request["retrieveVectors"] = true
		}
		texts, ids, err := c.browse(ctx, index, request)
		switch {
		case status.Code(err) == codes.OutOfRange && limit > 1:
			limit /= 2
			continue
		case err != nil:
			return nil, "", err
		case firstID != "" && slices.Index(ids, firstID) != 0:
			if offset, err = c.locate(ctx, index, firstID, offset); err != nil {
				return nil, "", err
			}
			relocations++
			continue
		}
		documents = make([]Document, fitting(texts, limit))
		for i := range documents {
			if err := json.Unmarshal(texts[i], &documents[i]); err != nil {
				return nil, "", status.Errorf(codes.Internal, "decoding the document %.60q of Meilisearch: %v", ids[i], err)
			}
		}
		if n := len(documents); n < len(ids) {
			next = strconv.Itoa(offset+n) + ":" + ids[n]
		}
		return documents, next, nil
	}
	return nil, "", errLostPosition
}

// maxPageBytes keeps a page below the 4 MiB that a gRPC client accepts by default.
const maxPageBytes = 3 << 20

// fitting returns how many of the documents make a page. The first always fits.
func fitting(texts []json.RawMessage, limit int) int {
	size := 0
	for i, text := range texts {
		if size += len(text); i == limit || i > 0 && size > maxPageBytes {
			return i
		}
	}
	return len(texts)
}

// browse returns documents with their IDs.
func (c *client) browse(ctx context.Context, index string, request object) (texts []json.RawMessage, ids []string, err error) {
	var page struct {
		Results []json.RawMessage `json:"results"`
	}
	if err := c.onIndex(ctx, http.MethodPost, index, "/documents/fetch", request, &page); err != nil {
		return nil, nil, err
	}
	for _, text := range page.Results {
		var document storedDocument
		if err := json.Unmarshal(text, &document); err != nil || document[idField] == nil {
			return nil, nil, status.Errorf(codes.FailedPrecondition, "the index %q of Meilisearch has a document without the attribute %q", index, idField)
		}
		ids = append(ids, document.id())
	}
	return page.Results, ids, nil
}

// locate returns the offset of a document that was at another one.
func (c *client) locate(ctx context.Context, index, id string, former int) (int, error) {
	start := max(former-maxShift, 0)
	_, ids, err := c.browse(ctx, index, object{"offset": start, "limit": former - start + maxShift + 1, "fields": []string{idField}})
	if err != nil {
		return 0, err
	}
	i := slices.Index(ids, id)
	if i < 0 {
		return 0, errLostPosition
	}
	return start + i, nil
}
