package binarystore_test

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"strings"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/binarystore"
	"github.com/hyperdapr/dapr/pkg/drivers/binarystore/binarystoretest"
	"github.com/hyperdapr/dapr/pkg/drivers/binarystore/inmemory"
	"github.com/hyperdapr/dapr/pkg/drivers/binarystore/localstorage"
	"github.com/hyperdapr/dapr/pkg/protocol/testapi"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
	"github.com/hyperdapr/dapr/pkg/runtime/resiliency"
	"github.com/hyperdapr/dapr/pkg/runtime/testhooks"
	"github.com/hyperdapr/dapr/pkg/telemetry"
)

const files = binarystoretest.StoreName

var errBroken = errors.New("the store is broken")

// faulty is a store in memory whose calls a test can change.
type faulty struct {
	binarystore.Driver
	beforeSet func(ctx context.Context, content io.Reader) error
	afterGet  func(ctx context.Context, file *binarystore.File) error
	afterStat func()
}

func (f *faulty) Set(ctx context.Context, name string, content io.Reader, overwrite bool) error {
	if f.beforeSet != nil {
		if err := f.beforeSet(ctx, content); err != nil {
			return err
		}
	}
	return f.Driver.Set(ctx, name, content, overwrite)
}

func (f *faulty) Stat(ctx context.Context, name string) (binarystore.Info, error) {
	if f.afterStat != nil {
		defer f.afterStat()
	}
	return f.Driver.Stat(ctx, name)
}

func (f *faulty) Get(ctx context.Context, name string, part binarystore.Part) (binarystore.File, error) {
	file, err := f.Driver.Get(ctx, name, part)
	if err == nil && f.afterGet != nil {
		err = f.afterGet(ctx, &file)
	}
	return file, err
}

// openFaulty registers a driver, so its tests are not parallel.
func openFaulty(t *testing.T, rules *resiliency.Rules) (binarystoretest.Store, *faulty) {
	t.Helper()
	f, typ := &faulty{Driver: inmemory.New(nil)}, "binarystore.faulty"+rand.Text()
	binarystore.Drivers.Register(typ, func(*slog.Logger) binarystore.Driver { return f })
	s, err := binarystoretest.TryOpen(t, rules, typ, nil)
	require.NoError(t, err)
	return s, f
}

func TestARetrySendsTheWholeFileOrNothing(t *testing.T) {
	for _, tt := range []struct{ size, readBeforeFailure, attempts int }{
		{1000, 500, 2}, {1 << 20, 1 << 20, 2}, {3 << 20, 1 << 20, 2}, {3 << 20, 2 << 20, 1}, {3 << 20, 3 << 20, 1},
	} {
		s, f := openFaulty(t, binarystoretest.Rules(t, "retries: {DefaultBinarystoreComponentRetryPolicy: {duration: 1ms, maxRetries: 3}}"))
		attempts := 0
		f.beforeSet = func(_ context.Context, content io.Reader) error {
			if attempts++; attempts > 1 {
				return nil
			}
			_, err := io.CopyN(io.Discard, content, int64(tt.readBeforeFailure))
			return errors.Join(err, errBroken)
		}
		data := binarystoretest.Content(1, tt.size)
		err := s.Put(t.Context(), "file", bytes.NewReader(data))
		require.Equal(t, tt.attempts, attempts, tt)
		if tt.attempts == 1 {
			require.ErrorIs(t, err, errBroken)
			data = nil
		} else {
			require.NoError(t, err)
		}
		s.Has(t, "file", data)
	}
}

func TestOnlyFailuresOfTheStoreOpenABreaker(t *testing.T) {
	s, f := openFaulty(t, binarystoretest.Rules(t, "circuitBreakers: {DefaultCircuitBreakerPolicy: {timeout: 1h, trip: consecutiveFailures > 0}}"))
	large := func() io.Reader { return bytes.NewReader(make([]byte, 2<<20)) }
	s.Has(t, "file", nil)
	require.Equal(t, http.StatusBadRequest, binarystoretest.Status(s.Put(t.Context(), "file", io.MultiReader(large(), iotest.ErrReader(io.ErrUnexpectedEOF)))))
	require.NoError(t, s.Put(t.Context(), "file", large()))

	f.beforeSet = func(_ context.Context, content io.Reader) error {
		_, err := io.Copy(io.Discard, content)
		return errors.Join(err, errBroken)
	}
	require.ErrorIs(t, s.Put(t.Context(), "file", large()), errBroken)
	require.ErrorContains(t, s.Delete(t.Context(), files, "file"), "circuit breaker")
}

func TestUploadsMayBeSlowButNotSilent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, f := openFaulty(t, nil)
		mebibyte := func() io.Reader { return bytes.NewReader(make([]byte, 1<<20)) }
		pause := binarystoretest.Hook(func() { time.Sleep(4 * time.Minute) })
		require.NoError(t, s.Put(t.Context(), "slow", io.MultiReader(mebibyte(), pause, mebibyte(), pause, mebibyte(), pause)))

		silence := binarystoretest.Hook(func() { <-t.Context().Done() })
		for _, content := range []io.Reader{silence, io.MultiReader(mebibyte(), mebibyte(), silence)} {
			start := time.Now()
			err := s.Put(t.Context(), "silent", content)
			require.Equal(t, http.StatusBadRequest, binarystoretest.Status(err))
			require.ErrorContains(t, err, "no data was transferred for 5m")
			require.Equal(t, 5*time.Minute, time.Since(start))
		}

		f.beforeSet = func(ctx context.Context, _ io.Reader) error {
			<-ctx.Done()
			return ctx.Err()
		}
		err := s.Put(t.Context(), "hung", io.MultiReader(mebibyte(), mebibyte()))
		require.Equal(t, http.StatusInternalServerError, binarystoretest.Status(err))
		require.ErrorContains(t, err, "no data was transferred for 5m")
	})
}

func TestATimeoutPolicyInterruptsAnUpload(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, _ := openFaulty(t, binarystoretest.Rules(t, "timeouts: {DefaultTimeoutPolicy: 10s}"))
		start := time.Now()
		err := s.Put(t.Context(), "file", io.MultiReader(bytes.NewReader(make([]byte, 2<<20)), binarystoretest.Hook(func() { <-t.Context().Done() })))
		require.ErrorContains(t, err, "timeout policy")
		require.Equal(t, 10*time.Second, time.Since(start))
		s.Has(t, "file", nil)
	})
}

func TestTheTimeoutOfADownloadEndsWhenItsFileIsOpen(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, f := openFaulty(t, nil)
		require.NoError(t, s.Put(t.Context(), "file", strings.NewReader("text")))
		download := func(change func(context.Context, *binarystore.File) error) error {
			f.afterGet = change
			file, err := s.Get(t.Context(), files, "file")
			if err != nil {
				return err
			}
			defer file.Close()
			_, err = io.ReadAll(file)
			return err
		}
		after := func(wait time.Duration) func(context.Context, *binarystore.File) error {
			return func(ctx context.Context, file *binarystore.File) error {
				content, send := io.Pipe()
				time.AfterFunc(wait, func() {
					send.Write([]byte("text"))
					send.Close()
				})
				context.AfterFunc(ctx, func() { send.CloseWithError(ctx.Err()) })
				file.ReadCloser = content
				return nil
			}
		}
		require.NoError(t, download(after(4*time.Minute)))
		require.ErrorContains(t, download(after(6*time.Minute)), "no data was transferred for 5m")
		require.ErrorContains(t, download(func(ctx context.Context, _ *binarystore.File) error {
			<-ctx.Done()
			return ctx.Err()
		}), "no response within 5s")
		require.ErrorContains(t, download(func(_ context.Context, file *binarystore.File) error {
			file.Size++
			return nil
		}), "4 of 5 bytes")
	})
}

func init() { binarystore.Drivers.Register("binarystore.localstorage", localstorage.New) }

func TestAResetEmptiesOnlyTheStoresOfTheTestRun(t *testing.T) {
	type inTestRun struct{ testhooks.Hooks }
	for _, tt := range []struct {
		hooks      testhooks.Hooks
		disposable string
		remains    []byte
	}{{inTestRun{}, "true", nil}, {inTestRun{}, "", []byte("text")}, {nil, "true", []byte("text")}} {
		s := binarystoretest.Store{Block: binarystore.New(binarystore.Options{Hooks: tt.hooks, Log: telemetry.Discard(), Metrics: telemetry.NewMetrics("app")})}
		settings := map[string]string{"rootPath": t.TempDir(), testapi.DisposableSetting: tt.disposable}
		require.NoError(t, s.Components().Open(t.Context(), component.Spec{Name: files, Type: "binarystore.localstorage", Metadata: settings}))
		require.NoError(t, s.Put(t.Context(), "file", strings.NewReader("text")))
		_, err := s.Drain(t.Context())
		require.NoError(t, err)
		s.Has(t, "file", tt.remains)
		require.NoError(t, s.Put(t.Context(), "file", strings.NewReader("again")))
	}
}
