package stores

import (
	"context"
	"encoding/json"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"strings"
)

// File is a file of a binary store.
type File struct {
	Name string `json:"name"`
	// Size is in bytes.
	Size int64 `json:"size"`
}

// Files returns a page of the files whose names begin with prefix, and the token of the next page, which is "" after
// the last. It calls warn with the description of each thing that the store has but cannot list, such as a damaged file.
// The error wraps sidecarapi.ErrNoRoute if the sidecar lacks the route.
func (s Store) Files(ctx context.Context, prefix string, page Page, warn func(string)) (files []File, next string, err error) {
	query := url.Values{"prefix": {prefix}, "continuationToken": {page.Token}}
	if page.Size > 0 {
		query.Set("pageSize", strconv.Itoa(page.Size))
	}
	var out struct {
		Files []struct {
			Name string
			Size json.Number // the JSON of protocol buffers quotes it
		}
		ContinuationToken string
		Warnings          []string
	}
	err = s.call(ctx, http.MethodGet, s.path()+"?"+query.Encode(), nil, &out)
	for _, warning := range out.Warnings {
		warn(warning)
	}
	for _, f := range out.Files {
		size, _ := f.Size.Int64() // a size of 0 may be left out
		files = append(files, File{f.Name, size})
	}
	return files, out.ContinuationToken, s.explainListing(err)
}

func (s Store) filePath(name string) string { return s.path(strings.Split(name, "/")...) }

// Download opens a file.
func (s Store) Download(ctx context.Context, name string) (*Download, error) {
	return s.open(ctx, http.MethodGet, s.filePath(name), nil, 0)
}

// Upload writes a file from content, which has f.Size bytes unless that is -1. If reading fails, the store stays
// unchanged. Without overwrite, a file that exists is an error. After an error, a Read of content may still be running.
func (s Store) Upload(ctx context.Context, f File, content io.Reader, overwrite bool) error {
	method := http.MethodPost
	if overwrite {
		method = http.MethodPut
	}
	res, err := s.open(ctx, method, s.filePath(f.Name), content, f.Size)
	if err != nil {
		return err
	}
	return res.Close()
}
