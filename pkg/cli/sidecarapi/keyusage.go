package sidecarapi

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"

	"github.com/hyperdapr/dapr/pkg/protocol/stateapi"
)

// KeyUsage returns the encryption keys of the sidecar's state stores. With count, the sidecar reads the app's rows, and
// responds after at most 10 seconds with what it has found so far.
func (c Client) KeyUsage(ctx context.Context, count bool) (stores []stateapi.StoreKeys, err error) {
	path := fmt.Sprintf("%s?%s=%t", stateapi.KeyUsagePath, stateapi.CountParam, count)
	_, err = c.call(ctx, request{method: http.MethodGet, path: path, group: "state", patient: count}, &stores)
	return stores, err
}

// Reencrypt lets the sidecar re-encrypt its app's rows in one store, and calls report with the totals so far. It returns
// nil once all rows were read.
func (c Client) Reencrypt(ctx context.Context, r stateapi.ReencryptRequest, report func(stateapi.ReencryptTotals)) error {
	body, err := json.Marshal(r)
	if err != nil {
		return err
	}
	res, err := c.Stream(ctx, "state", http.MethodPost, stateapi.ReencryptPath, bytes.NewReader(body), int64(len(body)))
	if err != nil {
		return err
	}
	defer res.Body.Close()
	lines := json.NewDecoder(res.Body)
	for {
		var progress stateapi.ReencryptProgress
		if err := lines.Decode(&progress); err != nil {
			progress.Error = "the sidecar's response has ended early: " + err.Error()
		} else {
			report(progress.ReencryptTotals)
		}
		if progress.Error != "" {
			return errors.New(progress.Error + ". Run the command again to continue")
		}
		if progress.Done {
			return nil
		}
	}
}
