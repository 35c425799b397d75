package dashboard

import (
	"context"
	"errors"
	"html/template"
	"io"
	"mime"
	"net/http"
	"path"
	"strconv"
	"time"

	"github.com/hyperdapr/dapr/pkg/cli/client/stores"
	"github.com/hyperdapr/dapr/pkg/cli/sidecarapi"
	"github.com/hyperdapr/dapr/pkg/text/printable"
)

type fileList struct {
	Files         []fileRow
	Next, Command string
	// Warnings describe what the store has but cannot list.
	Warnings []string
	// Failure stands in place of the files, so that the prefix can be changed.
	Failure template.HTML
}

type fileRow struct {
	stores.File
	// Link downloads the file.
	Link string
}

// listFiles returns a page of an app's files, and the token of the next page. It adds the store's warnings to warnings.
func listFiles(ctx context.Context, app string, store stores.Store, prefix, token string, limit int, warnings *[]string) (rows []fileRow, next string, err error) {
	warn := func(warning string) { *warnings = append(*warnings, warning) }
	list := func(page stores.Page) ([]stores.File, string, error) { return store.Files(ctx, prefix, page, warn) }
	next, err = stores.Walk(token, limit, list, func(files []stores.File) error {
		for _, f := range files {
			rows = append(rows, fileRow{f, link("file", "app", app, "store", store.Name, "id", f.Name)})
		}
		return nil
	})
	return rows, next, listingNotice(err, store.Kind, "You can still download a file by its name.")
}

func loadFiles(ctx context.Context, r *request) (any, error) {
	var l fileList
	err := r.withStoreOf(ctx, stores.Binary, func(store stores.Store) (err error) {
		l.Command = r.storeCommand(store, "list", nonEmpty(r.Get("prefix")))
		l.Files, l.Next, err = listFiles(ctx, r.Get("app"), store, r.Get("prefix"), r.Get("page"), pageSize, &l.Warnings)
		if err != nil {
			l.Failure = r.server.failure(r, r.storeNotice(err))
		}
		return nil
	})
	return l, err
}

// download streams a file as an attachment. It is no action, so it also works in a read-only dashboard.
func (s *Server) download(w http.ResponseWriter, r *http.Request) {
	req, ctx := s.newRequest(r), sidecarapi.Untraced(r.Context())
	name := req.Get("id")
	if name == "" { // the sidecar would respond with the list of files
		s.refuse(w, http.StatusBadRequest, notice{Icon: "file", Title: "The URL names no file", Link: req.InStore("files"), Label: "Show all files"})
		return
	}
	err := req.withStoreOf(ctx, stores.Binary, func(store stores.Store) error {
		file, err := store.Download(ctx, name)
		if err != nil {
			return err
		}
		defer file.Close()
		sendAttachment(w, name, file)
		return nil
	})
	if err == nil {
		return
	}
	status, n := http.StatusBadGateway, notice{Icon: "alert", Title: "The download failed", Text: err.Error()}
	if known, ok := errors.AsType[*notice](err); ok {
		status, n = http.StatusNotFound, *known
	}
	n.Link, n.Label = req.InStore("files"), "Show all files"
	s.refuse(w, status, n)
}

// sendAttachment responds so that no browser renders the file, whose scripts would have the dashboard's origin.
func sendAttachment(w http.ResponseWriter, name string, file *stores.Download) {
	h := w.Header()
	h.Set("Content-Type", "application/octet-stream")
	h.Set("Content-Disposition", mime.FormatMediaType("attachment", map[string]string{"filename": printable.Line(path.Base(name))}))
	h.Set("Content-Security-Policy", "default-src 'none'; frame-ancestors 'none'")
	if file.Size >= 0 {
		h.Set("Content-Length", strconv.FormatInt(file.Size, 10))
	}
	if _, err := io.Copy(impatientWriter{w}, file); err != nil {
		_ = http.NewResponseController(w).Flush() // else a browser would see no response, and ask again
		panic(http.ErrAbortHandler)               // only a closed connection tells it that the file is incomplete
	}
}

// impatientWriter drops a browser that reads nothing for idleTimeout.
type impatientWriter struct{ to http.ResponseWriter }

func (w impatientWriter) Write(p []byte) (int, error) {
	_ = http.NewResponseController(w.to).SetWriteDeadline(time.Now().Add(idleTimeout)) // a closed connection fails the write too
	return w.to.Write(p)
}
