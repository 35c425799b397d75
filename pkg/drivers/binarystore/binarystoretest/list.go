package binarystoretest

import (
	"fmt"
	"maps"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/binarystore"
)

// Sizes lists all pages, and returns the size of each file by its name. No file may appear twice.
func (s Store) Sizes(t *testing.T, prefix string, pageSize uint32) (sizes map[string]int64, warnings []string) {
	t.Helper()
	return s.sizes(t, binarystore.Listing{Store: StoreName, Prefix: prefix, PageSize: pageSize}, func(binarystore.Page) {})
}

func (s Store) sizes(t *testing.T, l binarystore.Listing, afterPage func(binarystore.Page)) (sizes map[string]int64, warnings []string) {
	t.Helper()
	sizes = make(map[string]int64)
	for {
		page, err := s.List(t.Context(), l)
		require.NoError(t, err)
		require.LessOrEqual(t, len(page.Files), int(l.PageSize))
		for _, file := range page.Files {
			require.NotContains(t, sizes, file.Name)
			sizes[file.Name] = file.Size
		}
		warnings = append(warnings, page.Warnings...)
		afterPage(page)
		if page.Next == "" {
			return sizes, warnings
		}
		require.NotEqual(t, l.Token, page.Next)
		l.Token = page.Next
	}
}

// Lists checks that the store lists exactly those of the files that have the prefix.
func (s Store) Lists(t *testing.T, prefix string, pageSize uint32, files map[string][]byte) {
	t.Helper()
	want := make(map[string]int64)
	for name, content := range files {
		if strings.HasPrefix(name, prefix) {
			want[name] = int64(len(content))
		}
	}
	got, warnings := s.Sizes(t, prefix, pageSize)
	require.Empty(t, warnings)
	require.Equal(t, want, got, "prefix %q, pages of %d", prefix, pageSize)
}

func listing(t *testing.T, s Store) {
	s.Lists(t, "", 10, nil)
	files := make(map[string][]byte)
	for i, name := range []string{"a", "a/1", "a/2", "a/2/x", "a-b", "ab", "A/1", "a_", "b/a", "ü/1", "z"} {
		files[name] = Content(1, i)
		require.NoError(t, s.Put(t.Context(), name, strings.NewReader(string(files[name]))))
	}
	for _, prefix := range []string{"", "a", "a/", "a/2", "a_", "a%", "a*", "[a]", "ü", "none", "a/."} {
		for _, pageSize := range []uint32{1, 3, 11, 100} {
			s.Lists(t, prefix, pageSize, files)
		}
	}

	first, err := s.List(t.Context(), binarystore.Listing{Store: StoreName, Prefix: "a", PageSize: 1})
	require.NoError(t, err)
	for _, wrong := range []binarystore.Listing{
		{Prefix: "b", Token: first.Next}, {Prefix: "a", Token: first.Next + "A"}, {Token: "x"}, {Token: "."},
		{Prefix: "../"}, {Prefix: "/a"}, {Prefix: "a//"}, {Prefix: "\x00"}, {Prefix: strings.Repeat("n", 1024)},
	} {
		wrong.Store = StoreName
		_, err := s.List(t.Context(), wrong)
		require.Equal(t, http.StatusBadRequest, Status(err), "%+v: %v", wrong, err)
	}
}

// listingWhileFilesChange deletes each file that it has seen, as a cleanup job does, and adds others.
func listingWhileFilesChange(t *testing.T, s Store) {
	const count = 12
	for i := range count {
		require.NoError(t, s.Put(t.Context(), fmt.Sprint("old/", i), strings.NewReader("x")))
	}
	added := 0
	sizes, _ := s.sizes(t, binarystore.Listing{Store: StoreName, PageSize: 2}, func(page binarystore.Page) {
		for _, file := range page.Files {
			require.NoError(t, s.Delete(t.Context(), StoreName, file.Name))
		}
		if added++; added < count {
			require.NoError(t, s.Put(t.Context(), fmt.Sprint("new/", added), strings.NewReader("x")))
		}
	})
	maps.DeleteFunc(sizes, func(name string, _ int64) bool { return strings.HasPrefix(name, "new/") })
	require.Len(t, sizes, count)
}

// prefixesStayApart opens stores in the same place, of which one's prefix is the beginning of the others'.
func prefixesStayApart(t *testing.T, open func(prefix string) Store) {
	stores := map[string]Store{"ann": open("ann"), "anna": open("anna"), "ann-b": open("ann-b")}
	for prefix, s := range stores {
		require.NoError(t, s.Put(t.Context(), "of "+prefix, strings.NewReader("x")))
	}
	for prefix, s := range stores {
		s.Lists(t, "", 1, map[string][]byte{"of " + prefix: {'x'}})
		s.Lists(t, "a", 1, nil)
	}
}
