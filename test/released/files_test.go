//go:build linux

package released

import (
	"encoding/json"
	"net/http"
	"strings"

	"github.com/stretchr/testify/assert"
)

const files = "/v1.0-alpha1/binarystore/"

// storedFiles are the files of contentFixture, by store and name. The store prefixed shares the directory of binarystore.
var storedFiles = map[string]string{
	"binarystore/notes/today.txt":      "buy tea\nand jam\n",
	"binarystore/Notes/Today.txt":      "upper case",
	"binarystore/größe/東京 1.txt":       "ü €",
	"binarystore/empty":                "",
	"binarystore/scans/large.bin":      strings.Repeat("\n\x00\xff\r", 1<<17),
	"binarystore/" + longName:          "a name that no file system allows",
	"prefixed/notes/today.txt":         "of Ann",
	"binarystore/notes/today.txt/more": "below a file",
}

var longName = strings.Repeat("long", 200)

func (s *sidecar) writeFiles() {
	for _, name := range []string{"binarystore/notes/today.txt", "binarystore/deleted"} {
		s.call(http.MethodPost, files+name, "old")
	}
	s.call(http.MethodDelete, files+"binarystore/deleted", "")
	for name, content := range storedFiles {
		s.call(http.MethodPut, files+name, content)
	}
}

func (s *sidecar) checkAndChangeFiles() {
	for name, want := range storedFiles {
		got := s.call(http.MethodGet, files+name, "").body
		assert.True(s.t, got == want, "%s has %d bytes, and begins with %.20q", name, len(got), got) //nolint:testifylint // Equal would print the large file
		assert.Equal(s.t, http.StatusConflict, s.try(http.MethodPost, files+name, "new").status, name)
	}
	s.checkListings()
	assert.Equal(s.t, "of Ann", s.call(http.MethodGet, files+"binarystore/tenants/ann/notes/today.txt", "").body)
	assert.Equal(s.t, http.StatusNotFound, s.try(http.MethodGet, files+"binarystore/deleted", "").status)
	s.call(http.MethodPut, files+"binarystore/notes/today.txt", "buy coffee")
	s.call(http.MethodDelete, files+"binarystore/empty", "")
}

// checkListings also finds the files of a release that could not list them.
func (s *sidecar) checkListings() {
	want := map[string]int{"binarystore/tenants/ann/notes/today.txt": len("of Ann")}
	for name, content := range storedFiles {
		want[name] = len(content)
	}
	got := make(map[string]int)
	for _, store := range []string{"binarystore", "prefixed"} {
		var page struct {
			Files []struct {
				Name string
				Size int
			}
		}
		assert.NoError(s.t, json.Unmarshal([]byte(s.call(http.MethodGet, files+store, "").body), &page))
		for _, file := range page.Files {
			got[store+"/"+file.Name] = file.Size
		}
	}
	assert.Equal(s.t, want, got)
}

func (s *sidecar) checkChangedFiles() {
	assert.Equal(s.t, "buy coffee", s.call(http.MethodGet, files+"binarystore/notes/today.txt", "").body)
	assert.Equal(s.t, "of Ann", s.call(http.MethodGet, files+"prefixed/notes/today.txt", "").body)
	assert.Equal(s.t, http.StatusNotFound, s.try(http.MethodGet, files+"binarystore/empty", "").status)
}
