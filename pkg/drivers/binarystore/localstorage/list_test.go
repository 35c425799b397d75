package localstorage_test

import (
	"context"
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/dapr/components-contrib/metadata"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/drivers/binarystore/localstorage"
	"github.com/hyperdapr/dapr/pkg/telemetry"
)

func plant(t *testing.T, root, path, content string) {
	t.Helper()
	path = filepath.Join(root, path)
	require.NoError(t, os.MkdirAll(filepath.Dir(path), 0o700))
	require.NoError(t, os.WriteFile(path, []byte(content), 0o600))
}

// hashed returns the path of a file in version 1 of the format.
func hashed(name string) string {
	sum := sha256.Sum256([]byte(name))
	return fmt.Sprintf("v1/%x/%x", sum[:1], sum)
}

func TestAListingNamesTheFilesThatAreDamaged(t *testing.T) {
	root := t.TempDir()
	plant(t, root, hashed("whole"), "whole\ntext")
	damaged := map[string]string{"empty": "", "cut": "cut", "other": "whole\ntext", "long": strings.Repeat("x", 1<<16)}
	for name, content := range damaged {
		plant(t, root, hashed(name), content)
	}
	for _, pageSize := range []uint32{1, 10} {
		sizes, warnings := open(t, root).Sizes(t, "", pageSize)
		require.Equal(t, map[string]int64{"whole": 4}, sizes)
		require.Len(t, warnings, len(damaged))
		for name := range damaged {
			require.Contains(t, strings.Join(warnings, "\n"), hashed(name)+`" in rootPath: it is damaged`)
		}
	}
}

func TestAListingAdvancesOnASlowDisk(t *testing.T) {
	root := t.TempDir()
	want := []string{"ann/plain/a", "ann/plain/b"}
	for _, name := range want {
		plant(t, root, name, "")
	}
	for i := range 300 {
		name := fmt.Sprint("bob/", i)
		if i%100 == 0 {
			name = fmt.Sprint("ann/", i)
			want = append(want, name)
		}
		plant(t, root, hashed(name), name+"\n")
	}
	driver := localstorage.New(telemetry.Discard())
	require.NoError(t, driver.Init(t.Context(), metadata.Base{Properties: map[string]string{"rootPath": root}}))
	noTime, cancel := context.WithDeadline(t.Context(), time.Now())
	defer cancel()

	var got []string
	pages := 0
	for cursor := ""; pages == 0 || cursor != ""; pages++ {
		page, err := driver.List(noTime, "ann/", cursor, 10)
		require.NoError(t, err)
		require.NotEqual(t, cursor, page.Next)
		require.NotRegexp(t, "[0-9a-f]{5}", page.Next, "the cursor shows the hash of another store's file")
		for _, file := range page.Files {
			got = append(got, file.Name)
		}
		cursor = page.Next
	}
	require.ElementsMatch(t, want, got)
	require.Greater(t, pages, 250)
}

func TestAListingFollowsALinkToTheFormatsDirectory(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("links need privileges")
	}
	root, disk := t.TempDir(), t.TempDir()
	require.NoError(t, os.Symlink(disk, filepath.Join(root, "v1")))
	s := open(t, root)
	for _, name := range []string{"a", "b"} {
		require.NoError(t, s.Put(t.Context(), name, strings.NewReader(name)))
	}
	s.Lists(t, "", 1, map[string][]byte{"a": {'a'}, "b": {'b'}})
}
