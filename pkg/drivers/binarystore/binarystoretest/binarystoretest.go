// Package binarystoretest has the tests that every driver of a binary store must pass.
package binarystoretest

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"net/http"
	"runtime"
	"strings"
	"sync"
	"testing"
	"testing/iotest"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/binarystore"
	"github.com/hyperdapr/dapr/pkg/protocol/apierror"
	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
	"github.com/hyperdapr/dapr/pkg/runtime/resiliency"
	"github.com/hyperdapr/dapr/pkg/telemetry"
)

// StoreName is the name of the component that Open opens.
const StoreName = "files"

// large is more than one part of every driver, with partSize 5Mi.
const large = 6<<20 + 17

// Store is a block with one store.
type Store struct{ *binarystore.Block }

// Rules returns the rules of a Resiliency with these policies, in YAML.
func Rules(t *testing.T, policies string) *resiliency.Rules {
	t.Helper()
	declared, err := resource.Parse("r.yaml", []byte("apiVersion: dapr.io/v1alpha1\nkind: Resiliency\nmetadata: {name: r}\nspec: {policies: {"+policies+"}}"))
	require.NoError(t, err)
	rules := resiliency.NewRules("", telemetry.NewMetrics("app"), telemetry.Discard())
	require.NoError(t, rules.Apply(t.Context(), &resource.Settings{Resources: declared}))
	return rules
}

// Open opens a store of a registered type until the test ends. Its calls may take a minute, for a busy machine.
func Open(t *testing.T, typ string, settings map[string]string) Store {
	t.Helper()
	s, err := TryOpen(t, Rules(t, "timeouts: {DefaultComponentOutboundTimeoutPolicy: 1m}"), typ, settings)
	require.NoError(t, err)
	return s
}

// TryOpen is Open with other rules, which may be nil, and for settings that may be wrong.
func TryOpen(t *testing.T, rules *resiliency.Rules, typ string, settings map[string]string) (Store, error) {
	t.Helper()
	b := binarystore.New(binarystore.Options{Rules: rules, Log: telemetry.Discard(), Metrics: telemetry.NewMetrics("app")})
	t.Cleanup(func() { require.NoError(t, b.Components().Close(context.WithoutCancel(t.Context()), StoreName)) })
	ctx, cancel := context.WithCancel(t.Context()) // as in the sidecar, it ends when the store is open
	defer cancel()
	return Store{b}, b.Components().Open(ctx, component.Spec{Name: StoreName, Type: typ, Version: "v1", Metadata: settings})
}

// Put creates or replaces a file.
func (s Store) Put(ctx context.Context, name string, content io.Reader) error {
	return s.Set(ctx, binarystore.Upload{Store: StoreName, Name: name, Overwrite: true, Content: content})
}

// Has checks the content of a file. nil means that there is none.
func (s Store) Has(t *testing.T, name string, want []byte) {
	t.Helper()
	file, err := s.Get(t.Context(), StoreName, name)
	if want == nil {
		require.Equal(t, http.StatusNotFound, Status(err), "%q: %v", name, err)
		return
	}
	require.NoError(t, err, name)
	defer file.Close()
	got, err := io.ReadAll(file)
	require.NoError(t, err, name)
	require.True(t, bytes.Equal(want, got), "%q has other content: %d bytes in place of %d", name, len(got), len(want))
	require.EqualValues(t, len(want), file.Size, name)
	info, err := s.Stat(t.Context(), StoreName, name)
	require.NoError(t, err, name)
	require.Equal(t, file.Info, info, name)
}

// Status returns the HTTP status of an operation's result.
func Status(err error) int {
	if err == nil {
		return http.StatusOK
	}
	return apierror.From(err).HTTP
}

// Content returns random bytes, which depend on the seed.
func Content(seed byte, size int) []byte {
	data := make([]byte, size)
	_, _ = rand.NewChaCha8([32]byte{seed}).Read(data) // it never fails
	return data
}

// Run tests a registered type. The settings lead to an empty store.
func Run(t *testing.T, typ string, settings map[string]string) {
	open := func(t *testing.T, prefix string) Store {
		own := map[string]string{"prefix": prefix, "maxSize": "8Mi"}
		maps.Copy(own, settings)
		return Open(t, typ, own)
	}
	for name, test := range map[string]func(*testing.T, Store){
		"model": againstModel, "names": namesStayApart, "large": largeFiles, "failed uploads": failedUploads,
		"readers": readersSeeWholeFiles, "race": oneCreatorWins, "listing": listing, "listing of changes": listingWhileFilesChange,
		"ranges": ranges, "versions": versions, "create only": createOnly, "headers of writes": headersOfWrites,
	} {
		t.Run(name, func(t *testing.T) { test(t, open(t, name)) })
	}
	t.Run("prefixes", func(t *testing.T) { prefixesStayApart(t, func(prefix string) Store { return open(t, prefix) }) })
}

// againstModel compares the results of random operations with those of a map.
func againstModel(t *testing.T, s Store) {
	seed := rand.Uint64()
	t.Log("seed", seed)
	random := rand.New(rand.NewPCG(seed, 0))
	names, sizes := []string{"a", "A", "a/b", "a/b/c"}, []int{0, 1, 1000, 300_000}
	model := make(map[string][]byte)
	for step := range byte(120) {
		name := names[random.IntN(len(names))]
		_, exists := model[name]
		want := http.StatusOK
		var err error
		switch operation := random.IntN(4); operation {
		case 0, 1:
			data, overwrite := Content(step, sizes[random.IntN(len(sizes))]), operation == 0
			err = s.Set(t.Context(), binarystore.Upload{Store: StoreName, Name: name, Overwrite: overwrite, Content: bytes.NewReader(data)})
			if exists && !overwrite {
				want = http.StatusConflict
			} else {
				model[name] = data
			}
		case 2:
			err = s.Delete(t.Context(), StoreName, name)
			if !exists {
				want = http.StatusNotFound
			}
			delete(model, name)
		default:
			s.Has(t, name, model[name])
		}
		require.Equal(t, want, Status(err), "step %d with %q: %v", step, name, err)
	}
	for _, name := range names {
		s.Has(t, name, model[name])
	}
	s.Lists(t, "", 2, model)
}

// namesStayApart has names that some file system or URL takes for the same.
func namesStayApart(t *testing.T, s Store) {
	names := []string{
		"report", "Report", "report ", "report/2026", "report%2F2026", "a b", "a+b", "a%20b", "\u00e9", "e\u0301", "CON", "nul.txt", "C:", "a:b",
		"...x", ".hidden", "~", `<"a"|'b'>&=;`, "uploads", strings.Repeat("n", 1000), strings.Repeat("n", 1001), "report.",
		"Invoice #12.txt", "Invoice ", "report [final].pdf", "report#1", "report?", "report?x=1&y", "report*", "*", "{a}", "100%", "%", "%zz", "%2e%2e",
		"a#b/c?d/e%f", " a", "a,b@c$d^e`f!(g)", "東京/größe 🎉.txt", "שלום", "a\u00a0b", "a\u2028b", "\ufeffa",
	}
	stored := make(map[string][]byte)
	for _, name := range names {
		err := s.Set(t.Context(), binarystore.Upload{Store: StoreName, Name: name, Content: strings.NewReader(name)})
		if strings.HasSuffix(name, ".") && errors.Is(err, binarystore.ErrName) {
			continue // a product that cannot keep it apart refuses it
		}
		require.NoError(t, err, name)
		stored[name] = []byte(name)
	}
	for name, content := range stored {
		s.Has(t, name, content)
		s.Lists(t, name, 100, stored)
	}
	s.Lists(t, "", 1, stored)
	for _, name := range []string{"", ".", "..", "../x", "a/../b", "/a", "a/", "a//b", `a\b`, "a\x00", "a\n", "\xff", strings.Repeat("n", 1020)} {
		require.Equal(t, http.StatusBadRequest, Status(s.Put(t.Context(), name, strings.NewReader("x"))), "%q", name)
		_, err := s.Get(t.Context(), StoreName, name)
		require.Equal(t, http.StatusBadRequest, Status(err), "%q", name)
		require.Equal(t, http.StatusBadRequest, Status(s.Delete(t.Context(), StoreName, name)), "%q", name)
	}
}

func largeFiles(t *testing.T, s Store) {
	for _, size := range []int{1 << 20, 1<<20 + 1, 4 << 20, 5 << 20, 8 << 20} { // the borders of buffers, parts and maxSize
		data := Content(1, size)
		require.NoError(t, s.Put(t.Context(), "file", bytes.NewReader(data)), size)
		s.Has(t, "file", data)
	}
	err := s.Set(t.Context(), binarystore.Upload{Store: StoreName, Name: "file", Content: bytes.NewReader(Content(2, large))})
	require.Equal(t, http.StatusConflict, Status(err), err)
	err = s.Put(t.Context(), "file", bytes.NewReader(Content(2, 8<<20+1)))
	require.Equal(t, http.StatusRequestEntityTooLarge, Status(err), err)
	s.Has(t, "file", Content(1, 8<<20))
}

// Hook is an empty reader that calls a function.
type Hook func()

// Read implements io.Reader.
func (h Hook) Read([]byte) (int, error) {
	h()
	return 0, io.EOF
}

func failedUploads(t *testing.T, s Store) {
	require.NoError(t, s.Put(t.Context(), "old", strings.NewReader("old")))
	for _, size := range []int{10, 2 << 20, large} {
		for name, want := range map[string][]byte{"old": []byte("old"), "new": nil} {
			for _, cause := range []error{io.ErrUnexpectedEOF, fmt.Errorf("cut off: %w", io.EOF)} {
				err := s.Put(t.Context(), name, io.MultiReader(bytes.NewReader(Content(1, size)), iotest.ErrReader(cause)))
				require.Equal(t, http.StatusBadRequest, Status(err), err)
			}
			ctx, leave := context.WithCancel(t.Context())
			silence := Hook(func() { <-t.Context().Done() })
			require.Error(t, s.Put(ctx, name, io.MultiReader(bytes.NewReader(Content(1, size)), Hook(leave), silence)))
			leave()
			s.Has(t, name, want)
		}
	}
}

func readersSeeWholeFiles(t *testing.T, s Store) {
	first, second := Content(1, large), Content(2, large)
	require.NoError(t, s.Put(t.Context(), "file", bytes.NewReader(first)))
	early, err := s.Get(t.Context(), StoreName, "file")
	require.NoError(t, err)
	closeEarly := sync.OnceFunc(func() { _ = early.Close() })
	defer closeEarly()

	content, send := io.Pipe()
	defer send.Close()
	done := make(chan error, 1)
	go func() {
		defer content.Close()
		done <- s.Put(t.Context(), "file", content)
	}()
	_, err = send.Write(second)
	require.NoError(t, err)
	s.Has(t, "file", first)
	require.NoError(t, send.Close())
	if runtime.GOOS != "windows" { // it cannot replace an open file
		require.NoError(t, <-done)
		done <- nil
	}
	got, err := io.ReadAll(early)
	require.NoError(t, err)
	require.True(t, bytes.Equal(first, got), "an open file has changed")
	closeEarly()
	require.NoError(t, <-done)
	s.Has(t, "file", second)
}

func oneCreatorWins(t *testing.T, s Store) {
	raceCreators(t, s, http.StatusConflict, func(content io.Reader) int {
		return Status(s.Set(t.Context(), binarystore.Upload{Store: StoreName, Name: "file", Content: content}))
	})
}

// raceCreators lets several uploads of "file" begin before one can end. All but one must get the status lost.
func raceCreators(t *testing.T, s Store, lost int, create func(content io.Reader) (status int)) {
	const creators, size = 4, 2 << 20
	var begun, ended sync.WaitGroup
	begun.Add(creators)
	results := make([]int, creators)
	for i := range results {
		ended.Go(func() {
			arrive := sync.OnceFunc(begun.Done)
			defer arrive()
			content := io.MultiReader(bytes.NewReader(Content(byte(i), size)), Hook(arrive), Hook(begun.Wait))
			results[i] = create(content)
		})
	}
	ended.Wait()
	winners := 0
	for i, status := range results {
		if status < http.StatusMultipleChoices {
			winners++
			s.Has(t, "file", Content(byte(i), size))
		} else {
			require.Equal(t, lost, status)
		}
	}
	require.Equal(t, 1, winners)
}
