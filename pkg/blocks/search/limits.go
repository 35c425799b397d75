package search

const (
	maxIndexBytes = 256
	maxIDBytes    = 512
	// maxBatch limits the documents or IDs of one request.
	maxBatch = 10000
	// maxDocumentBytes limits the content and the metadata of a document together.
	maxDocumentBytes = 1 << 20
	maxTextBytes     = 4 << 10
	// maxFields limits each of searchFields, sort and highlightFields.
	maxFields       = 16
	maxReturnFields = 256
	defaultTopK     = 20
	maxTopK         = 1000
)
