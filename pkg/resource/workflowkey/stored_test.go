package workflowkey_test

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"

	"github.com/hyperdapr/dapr/pkg/protocol/apierror"
	"github.com/hyperdapr/dapr/pkg/resource/workflowkey"
)

const payload = `{"tenant":"acme","text":"secret"}`

var reference = fmt.Sprintf(`{"$daprRef":{"v":1,"store":"files","key":"any/o1/%x","size":33,"sha256":"%[1]x"}}`, sha256.Sum256([]byte(payload)))

func byTenant(tb testing.TB) workflowkey.Expression {
	tb.Helper()
	e, err := workflowkey.Compile("input.tenant")
	require.NoError(tb, err)
	return e
}

// storeWith returns a store whose files all have one content, and that first returns some errors.
func storeWith(content string, failures ...error) files {
	return func(context.Context, string, string) (io.ReadCloser, error) {
		if len(failures) > 0 {
			err := failures[0]
			failures = failures[1:]
			return nil, err
		}
		return io.NopCloser(strings.NewReader(content)), nil
	}
}

func hungStore(ctx context.Context, _, _ string) (io.ReadCloser, error) {
	<-ctx.Done()
	return nil, ctx.Err()
}

func TestKeysOfStoredInputs(t *testing.T) {
	edited := func(old, with string) string { return strings.Replace(reference, old, with, 1) }
	down := apierror.New("GET", http.StatusInternalServerError, codes.Internal, "refused")
	missing := apierror.New("MISSING", http.StatusNotFound, codes.NotFound, "no such file")
	broken := func(context.Context, string, string) (io.ReadCloser, error) {
		return io.NopCloser(iotest.ErrReader(errors.New("reset"))), nil
	}
	for name, c := range map[string]struct {
		input   string
		store   workflowkey.Files
		failure string
		takes   time.Duration
	}{
		"stored":          {reference, storeWith(payload), "", 0},
		"no reference":    {edited("{", `{"tenant":"acme",`), files(hungStore), "", 0},
		"briefly down":    {reference, storeWith(payload, down, down), "", time.Second},
		"always breaks":   {reference, files(broken), "within 10s: reset", 10 * time.Second},
		"hangs":           {reference, files(hungStore), "within 10s", 10 * time.Second},
		"missing":         {reference, storeWith(payload, missing), "no such file", 0},
		"replaced":        {reference, storeWith(strings.Replace(payload, "acme", "evil", 1)), "differs", 0},
		"longer":          {reference, storeWith(payload + " "), "differs", 0},
		"too large":       {edited(":33", ":16777217"), files(hungStore), "16777217 bytes, while the limit for a key is 16 MiB", 0},
		"negative size":   {edited(":33", ":-1"), files(hungStore), "malformed", 0},
		"another version": {edited(":1", ":2"), files(hungStore), "version 1", 0},
		"malformed":       {`{"$daprRef":"secret"}`, files(hungStore), "malformed", 0},
		"compressed":      {edited(`"v"`, `"stages":[{"n":"gzip"}],"v"`), files(hungStore), "stages", 0},
		"any other file":  {edited(`","size`, `.json","size`), files(hungStore), "does not end with its SHA-256", 0},
		"no stores":       {reference, nil, "has none", 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			key, err := workflowkey.NewDeriver(c.store).Key(t.Context(), byTenant(t), c.input)
			assert.Equal(t, c.takes, time.Since(began), name)
			if c.failure == "" {
				assert.NoError(t, err, name)
				assert.Equal(t, "acme", key, name)
			} else if assert.ErrorContains(t, err, c.failure, name) {
				assert.NotContains(t, err.Error(), "secret", name)
			}
		})
	}
}

func TestFewLargeInputsAreReadAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var opened atomic.Int32
		d := workflowkey.NewDeriver(files(func(ctx context.Context, store, name string) (io.ReadCloser, error) {
			opened.Add(1)
			return hungStore(ctx, store, name)
		}))
		var starts sync.WaitGroup
		expression := byTenant(t)
		for range 10 {
			starts.Go(func() {
				_, err := d.Key(t.Context(), expression, strings.Replace(reference, ":33", ":16777216", 1))
				assert.ErrorContains(t, err, "10s")
			})
		}
		synctest.Wait()
		assert.EqualValues(t, 4, opened.Load())
		starts.Wait()
	})
}

func FuzzReferences(f *testing.F) {
	f.Add(reference)
	f.Add(`{"$daprRef":null}`)
	d, expression := workflowkey.NewDeriver(storeWith(payload)), byTenant(f)
	f.Fuzz(func(t *testing.T, input string) {
		key, _ := d.Key(t.Context(), expression, input)
		if inline, _ := expression.Key(t.Context(), input); key != inline {
			assert.Equal(t, "acme", key)
			assert.Contains(t, input, "$daprRef")
		}
	})
}

type files func(ctx context.Context, store, name string) (io.ReadCloser, error)

func (f files) Open(ctx context.Context, store, name string) (io.ReadCloser, error) {
	return f(ctx, store, name)
}
