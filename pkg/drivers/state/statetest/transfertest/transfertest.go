// Package transfertest exports and imports the rows of a state store in tests, through the routes that the CLI calls.
package transfertest

import (
	"bytes"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/hyperdapr/dapr/pkg/protocol/stateapi"
	"github.com/hyperdapr/dapr/pkg/runtime/httpapi"
)

// Client works on one store. Its methods end the test if a request fails.
type Client struct {
	t      *testing.T
	server http.Handler
	store  string
}

// New returns a client for the transfer routes of a block.
func New(t *testing.T, routes []httpapi.Route, store string) *Client {
	t.Helper()
	return &Client{t: t, server: httpapi.New(httpapi.Options{Routes: routes}), store: store}
}

// File is an export.
type File struct {
	Batches [][]byte
	Counts  stateapi.RowCounts
}

// FileOf returns an export with each row in a batch of its own.
func FileOf(rows ...stateapi.Row) (f File) {
	for i := range rows {
		f.Batches = append(f.Batches, stateapi.AppendRow(nil, &rows[i]))
	}
	return f
}

func (c *Client) call(method, path string, body []byte) *bytes.Buffer {
	c.t.Helper()
	response := httptest.NewRecorder()
	c.server.ServeHTTP(response, httptest.NewRequestWithContext(c.t.Context(), method, path, bytes.NewReader(body)))
	if response.Code >= http.StatusMultipleChoices {
		c.t.Fatalf("%s has the status %d: %.1000s", path, response.Code, response.Body)
	}
	return response.Body
}

func (c *Client) decode(body *bytes.Buffer, v any) {
	c.t.Helper()
	if err := json.Unmarshal(body.Bytes(), v); err != nil {
		c.t.Fatal(err)
	}
}

// Describe returns the first store of the block.
func (c *Client) Describe() stateapi.Store {
	c.t.Helper()
	var stores []stateapi.Store
	c.decode(c.call(http.MethodGet, stateapi.StoresPath, nil), &stores)
	return stores[0]
}

// TryExport returns the app's rows, or the error that has ended their stream.
func (c *Client) TryExport() (File, error) {
	c.t.Helper()
	return c.Read(stateapi.ReadRows)
}

// TakeSnapshot fixes the rows for stateapi.ReadSnapshot.
func (c *Client) TakeSnapshot() {
	c.t.Helper()
	c.call(http.MethodPost, stateapi.RowsPath(c.store, stateapi.TakeSnapshot), nil)
}

// Read is TryExport for an operation, which may have a query.
func (c *Client) Read(operation string) (f File, err error) {
	c.t.Helper()
	stream := c.call(http.MethodGet, stateapi.RowsPath(c.store, operation), nil)
	f.Counts, err = stateapi.ReadStream(stream, func(batch []byte, _ int) error {
		f.Batches = append(f.Batches, bytes.Clone(batch))
		return nil
	})
	return f, err
}

// Export returns the app's rows.
func (c *Client) Export() File {
	c.t.Helper()
	f, err := c.TryExport()
	if err != nil {
		c.t.Fatal(err)
	}
	return f
}

// Send sends all batches to one operation.
func (c *Client) Send(operation string, f File) (total stateapi.RowsResult) {
	c.t.Helper()
	for _, batch := range f.Batches {
		var result stateapi.RowsResult
		c.decode(c.call(http.MethodPost, stateapi.RowsPath(c.store, operation), batch), &result)
		total.Add(result)
	}
	return total
}

// Check runs both checks of an import.
func (c *Client) Check(f File) stateapi.RowsResult {
	c.t.Helper()
	result := c.Send(stateapi.CheckRows, f)
	result.Add(c.Send(stateapi.CheckActors, File{Batches: [][]byte{nil}}))
	return result
}

// Import checks, overwrites and compares. It returns the comparison, and ends the test unless that finds all rows.
func (c *Client) Import(f File) stateapi.RowsResult {
	c.t.Helper()
	if result := c.Check(f); result.Refused > 0 {
		c.t.Fatalf("the store refuses rows: %q", result.Refusals)
	}
	c.Send(stateapi.OverwriteRows, f)
	result := c.Send(stateapi.CompareRows, f)
	if result.Missing+result.Different+result.Refused > 0 {
		c.t.Fatalf("after the import, the comparison finds %+v", result)
	}
	return result
}

// Do executes an operation that has no body.
func (c *Client) Do(operation string) {
	c.t.Helper()
	c.call(http.MethodPost, stateapi.RowsPath(c.store, operation), nil)
}

// Leftovers returns the keys that the store has and a file lacks, as the input of stateapi.DeleteLeftovers.
func (c *Client) Leftovers(f File) File {
	c.t.Helper()
	var imported, leftovers []byte
	check := stateapi.RowsPath(c.store, stateapi.CheckRows) + "?" + stateapi.WithFingerprints + "&" + stateapi.Replacing
	for _, batch := range f.Batches {
		var result stateapi.RowsResult
		c.decode(c.call(http.MethodPost, check, batch), &result)
		imported = append(imported, result.Fingerprints...)
	}
	c.Do(stateapi.CheckActors)
	_, err := stateapi.ReadStream(c.call(http.MethodGet, stateapi.RowsPath(c.store, stateapi.ListKeys), nil), func(batch []byte, _ int) error {
		rows, err := stateapi.DecodeBatch(batch)
		for i := range rows {
			if !bytes.Contains(imported, rows[i].Value) {
				leftovers = stateapi.AppendRow(leftovers, &rows[i])
			}
		}
		return err
	})
	if err != nil {
		c.t.Fatal(err)
	}
	if leftovers == nil {
		return File{}
	}
	return File{Batches: [][]byte{leftovers}}
}
