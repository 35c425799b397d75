package statetest

import (
	"fmt"
	"slices"
	"testing"

	"github.com/hyperdapr/dapr/pkg/blocks/state"
)

// list returns the keys of all pages in order, and the number of pages.
func (s *suite) list(t *testing.T, prefix string, limit int) (all []string, pages int, err error) {
	t.Helper()
	r := state.KeysRequest{Prefix: prefix, Limit: limit}
	for {
		page, err := s.block.Keys(t.Context(), s.store, r)
		if err != nil {
			return nil, pages, err
		}
		all, pages, r.Token = append(all, page.Keys...), pages+1, page.Token
		if r.Token == "" {
			slices.Sort(all)
			return slices.Compact(all), pages, nil // Redis can name a key twice
		}
		if pages > 1000 {
			t.Fatal("the pages do not end")
		}
	}
}

func (s *suite) listKeys(t *testing.T) {
	list := func(t *testing.T, of *suite, prefix string, limit int) ([]string, int) {
		all, pages, err := of.list(t, prefix, limit)
		noError(t, err)
		return all, pages
	}
	odd := `\*`
	if !s.has(AnyKeys) {
		odd = "*"
	}
	want := make([]string, 0, 50)
	for i := range cap(want) {
		want = append(want, fmt.Sprintf("list_a%%%s[%02d]", odd, i))
	}
	other := s.beside(t, "other", "other")
	for _, key := range want {
		s.save(t, key, `1`)
		other.save(t, key, `1`)
	}
	for _, key := range []string{"listXa", "LIST_A%", "list_b", "list"} {
		s.save(t, key, `1`)
	}
	for _, limit := range []int{1, 7, 1000} {
		got, pages := list(t, s, "list_a%", limit)
		if !slices.Equal(got, want) {
			t.Fatalf("with limit %d, the keys are %q, want %q", limit, got, want)
		}
		if limit == 7 && pages < 2 {
			t.Fatalf("%d keys are on one page in spite of the limit %d", len(want), limit)
		}
	}
	if got, _ := list(t, other, "", 1000); !slices.Equal(got, want) {
		t.Fatalf("the keys are %q, want those of one prefix: %q", got, want)
	}
	if got, _ := list(t, s, "list_none", 10); len(got) > 0 {
		t.Fatalf("the keys are %q, want none", got)
	}
}
