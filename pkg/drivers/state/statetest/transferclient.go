package statetest

import (
	"bytes"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/hyperdapr/dapr/pkg/protocol/stateapi"
	"github.com/hyperdapr/dapr/pkg/runtime/httpapi"
)

// This file exports and imports the rows of a state store in tests, through the routes that the CLI calls.

// TransferClient works on one store. Its methods end the test if a request fails.
type TransferClient struct {
	t      *testing.T
	server http.Handler
	store  string
}

// NewTransferClient returns a client for the transfer routes of a block.
func NewTransferClient(t *testing.T, routes []httpapi.Route, store string) *TransferClient {
	t.Helper()
	return &TransferClient{t: t, server: httpapi.New(httpapi.Options{Routes: routes}), store: store}
}

// Export is an export.
type Export struct {
	Batches [][]byte
	Counts  stateapi.RowCounts
}

// ExportOf returns an export with each row in a batch of its own.
func ExportOf(rows ...stateapi.Row) (f Export) {
	for i := range rows {
		f.Batches = append(f.Batches, stateapi.AppendRow(nil, &rows[i]))
	}
	return f
}

func (c *TransferClient) call(method, path string, body []byte) *bytes.Buffer {
	c.t.Helper()
	response := httptest.NewRecorder()
	c.server.ServeHTTP(response, httptest.NewRequestWithContext(c.t.Context(), method, path, bytes.NewReader(body)))
	if response.Code >= http.StatusMultipleChoices {
		c.t.Fatalf("%s has the status %d: %.1000s", path, response.Code, response.Body)
	}
	return response.Body
}

func (c *TransferClient) decode(body *bytes.Buffer, v any) {
	c.t.Helper()
	if err := json.Unmarshal(body.Bytes(), v); err != nil {
		c.t.Fatal(err)
	}
}

// Describe returns the first store of the block.
func (c *TransferClient) Describe() stateapi.Store {
	c.t.Helper()
	var stores []stateapi.Store
	c.decode(c.call(http.MethodGet, stateapi.StoresPath, nil), &stores)
	return stores[0]
}

// TryExport returns the app's rows, or the error that has ended their stream.
func (c *TransferClient) TryExport() (Export, error) {
	c.t.Helper()
	return c.Read(stateapi.ReadRows)
}

// TakeSnapshot fixes the rows for stateapi.ReadSnapshot.
func (c *TransferClient) TakeSnapshot() {
	c.t.Helper()
	c.call(http.MethodPost, stateapi.RowsPath(c.store, stateapi.TakeSnapshot), nil)
}

// Read is TryExport for an operation, which may have a query.
func (c *TransferClient) Read(operation string) (f Export, err error) {
	c.t.Helper()
	stream := c.call(http.MethodGet, stateapi.RowsPath(c.store, operation), nil)
	f.Counts, err = stateapi.ReadStream(stream, func(batch []byte, _ int) error {
		f.Batches = append(f.Batches, bytes.Clone(batch))
		return nil
	})
	return f, err
}

// Export returns the app's rows.
func (c *TransferClient) Export() Export {
	c.t.Helper()
	f, err := c.TryExport()
	if err != nil {
		c.t.Fatal(err)
	}
	return f
}

// Send sends all batches to one operation.
func (c *TransferClient) Send(operation string, f Export) (total stateapi.RowsResult) {
	c.t.Helper()
	for _, batch := range f.Batches {
		var result stateapi.RowsResult
		c.decode(c.call(http.MethodPost, stateapi.RowsPath(c.store, operation), batch), &result)
		total.Add(result)
	}
	return total
}

// Check runs both checks of an import.
func (c *TransferClient) Check(f Export) stateapi.RowsResult {
	c.t.Helper()
	result := c.Send(stateapi.CheckRows, f)
	result.Add(c.Send(stateapi.CheckActors, Export{Batches: [][]byte{nil}}))
	return result
}

// Import checks, overwrites and compares. It returns the comparison, and ends the test unless that finds all rows.
func (c *TransferClient) Import(f Export) stateapi.RowsResult {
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
func (c *TransferClient) Do(operation string) {
	c.t.Helper()
	c.call(http.MethodPost, stateapi.RowsPath(c.store, operation), nil)
}

// Leftovers returns the keys that the store has and a file lacks, as the input of stateapi.DeleteLeftovers.
func (c *TransferClient) Leftovers(f Export) Export {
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
		return Export{}
	}
	return Export{Batches: [][]byte{leftovers}}
}
