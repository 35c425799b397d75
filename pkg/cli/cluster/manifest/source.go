package manifest

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/hyperdapr/dapr/pkg/network/deadpeer"
	"github.com/hyperdapr/dapr/pkg/resource/yamlfile"
	"github.com/hyperdapr/dapr/pkg/text/textfile"
)

// Limits for downloads.
const (
	downloadTimeout = 30 * time.Second
	downloadLimit   = 16 << 20
)

// extensions are the file names that are read in a directory.
var extensions = []string{".yaml", ".yml", ".json"}

// Read reads the documents of a source: "-" for standard input, an http or https URL, a
// file, or a directory with its subdirectories.
func Read(ctx context.Context, source string, stdin io.Reader) ([]*Document, error) {
	switch {
	case source == "-":
		text, err := textfile.ReadAll(stdin)
		if err != nil {
			return nil, fmt.Errorf("read standard input: %w", err)
		}
		return parseNonEmpty("standard input", text)
	case isURL(source):
		text, err := download(ctx, source)
		if err != nil {
			return nil, err
		}
		return parseNonEmpty(source, text)
	}
	info, err := os.Stat(source)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil, fmt.Errorf("%s does not exist: pass a file, a directory, a URL, or - for standard input", source)
	case err != nil:
		return nil, err
	case info.IsDir():
		return readDir(source)
	}
	return readFile(source)
}

func isURL(source string) bool {
	u, err := url.Parse(source)
	return err == nil && (u.Scheme == "http" || u.Scheme == "https") && u.Host != ""
}

// parseNonEmpty returns an error when the source has no documents.
func parseNonEmpty(source string, text []byte) ([]*Document, error) {
	docs, err := Parse(source, text)
	if err == nil && len(docs) == 0 {
		err = fmt.Errorf("%s is empty", source)
	}
	return docs, err
}

func readFile(path string) ([]*Document, error) {
	text, err := textfile.Read(path)
	if err != nil {
		return nil, err
	}
	return parseNonEmpty(path, text)
}

// readTree reads a manifest or the manifests below a directory. It follows links, and reads each of their
// targets once. The directories that begin with ".." are those behind the links of a mounted ConfigMap.
func readTree(path string, seen map[string]bool) ([]*Document, error) {
	isManifest := slices.Contains(extensions, strings.ToLower(filepath.Ext(path)))
	info, err := os.Stat(path)
	if err != nil && isManifest {
		return nil, err
	}
	if err != nil || !info.IsDir() && !(isManifest && info.Mode().IsRegular()) {
		return nil, nil //nolint:nilerr // a broken link to something else
	}
	target, err := filepath.Abs(path)
	if err == nil {
		target, err = filepath.EvalSymlinks(target)
	}
	if err != nil || seen[target] {
		return nil, err
	}
	seen[target] = true
	if !info.IsDir() {
		text, err := textfile.Read(path)
		if err != nil {
			return nil, err
		}
		return Parse(path, text)
	}
	entries, err := os.ReadDir(path)
	if err != nil {
		return nil, err
	}
	var docs []*Document
	for _, e := range entries {
		if strings.HasPrefix(e.Name(), "..") || yamlfile.IsLeftover(e.Name()) {
			continue
		}
		more, err := readTree(filepath.Join(path, e.Name()), seen)
		if err != nil {
			return nil, err
		}
		docs = append(docs, more...)
	}
	return docs, nil
}

func readDir(dir string) ([]*Document, error) {
	docs, err := readTree(dir, make(map[string]bool))
	if err == nil && len(docs) == 0 {
		err = fmt.Errorf("directory %s contains no manifest: it has no file that ends in %s", dir, strings.Join(extensions, ", "))
	}
	return docs, err
}

func download(ctx context.Context, source string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, downloadTimeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, source, nil)
	if err != nil {
		return nil, err
	}
	resp, err := (&http.Client{Transport: deadpeer.InternetTransport()}).Do(req)
	if err != nil {
		return nil, err // the error contains the URL
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("%s responds with %s", source, resp.Status)
	}
	text, err := io.ReadAll(io.LimitReader(resp.Body, downloadLimit+1))
	switch {
	case err != nil:
		return nil, fmt.Errorf("read %s: %w", source, err)
	case len(text) > downloadLimit:
		return nil, fmt.Errorf("%s is larger than %d MB, the limit for manifests", source, downloadLimit>>20)
	}
	if text, err = textfile.Decode(text); err != nil {
		return nil, fmt.Errorf("%s: %w", source, err)
	}
	return text, nil
}
