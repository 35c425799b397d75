package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// BenchmarkVectorMemory fills a new collection nearly to maxMemory over HTTP, queries it and deletes its records, in each
// round. The baseline is maxMemory. The sidecar's memory is the most that it has after any request.
func BenchmarkVectorMemory(b *testing.B) {
	const maxMemory, count, batchSize = 32 << 20, 12_000, 200
	type object = map[string]any
	encode := func(body object) []byte {
		encoded, err := json.Marshal(body)
		require.NoError(b, err)
		return encoded
	}
	vectors := embeddings(count)
	var ids []string
	var upserts, deletes [][]byte
	for batch := range slices.Chunk(vectors, batchSize) {
		var records []object
		for _, values := range batch {
			id := fmt.Sprint("chunk-", len(ids))
			ids = append(ids, id)
			records = append(records, object{"id": id, "values": values, "payload": []byte(strings.Repeat("text ", 100)), "metadata": object{"document": len(ids) / 20}})
		}
		upserts = append(upserts, encode(object{"records": records}))
	}
	for batch := range slices.Chunk(ids, 1000) {
		deletes = append(deletes, encode(object{"ids": batch}))
	}
	create, query := encode(object{"dimensions": vectorDimensions}), encode(object{"query": object{"vector": object{"values": vectors[0]}}})

	for _, driver := range []string{"sqlite", "in-memory"} {
		b.Run(driver, func(b *testing.B) {
			settings := map[string]string{"maxMemory": fmt.Sprint(maxMemory)}
			if driver == "sqlite" {
				settings["connectionString"], settings["timeout"] = filepath.Join(b.TempDir(), "vectors.db"), "1m"
			}
			require.NoError(b, within(b.Context(), options{daprd: "../../bin/daprd"}, io.Discard, func(ctx context.Context, run *bench) error {
				dir, err := run.component("vectors", "vector."+driver, settings)
				require.NoError(b, err)
				sidecar, _, err := run.sidecar(ctx, "shop", "--resources-path", dir)
				require.NoError(b, err)
				defer sidecar.stop()
				idle, err := memoryOf(sidecar.pid())
				require.NoError(b, err)
				peak, client := idle, new(http.Client)
				post := func(path string, bodies ...[]byte) {
					for _, body := range bodies {
						res, err := client.Post("http://"+sidecar.addr+"/v1.0-alpha1/vector/vectors/collections/"+path, "application/json", bytes.NewReader(body))
						require.NoError(b, err)
						text, _ := io.ReadAll(res.Body)
						res.Body.Close()
						require.Less(b, res.StatusCode, 300, "%s", text)
						used, err := memoryOf(sidecar.pid())
						require.NoError(b, err)
						peak = max(peak, used)
					}
				}
				for round := 0; b.Loop(); round++ {
					name := fmt.Sprint("customer", round)
					post(name, create)
					post(name+"/vectors", upserts...)
					post(name+"/query", query)
					post(name+"/vectors/delete", deletes...)
				}
				b.ReportMetric(0, "ns/op")
				b.ReportMetric(float64(idle)/(1<<20), "MiB-idle")
				b.ReportMetric(float64(peak)/(1<<20), "MiB-peak")
				b.ReportMetric(maxMemory>>20, "MiB-maxMemory")
				b.ReportMetric(float64(peak)/maxMemory, "times(goal:2)")
				return nil
			}))
		})
	}
}
