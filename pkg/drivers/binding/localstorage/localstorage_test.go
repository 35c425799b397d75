package localstorage_test

import (
	"encoding/json"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"testing"

	"github.com/dapr/components-contrib/bindings"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/drivers/binding/localstorage"
	"github.com/hyperdapr/dapr/pkg/telemetry"
)

func TestListedNames(t *testing.T) {
	parent, err := filepath.EvalSymlinks(t.TempDir())
	require.NoError(t, err)
	root := filepath.Join(parent, "files")
	driver := localstorage.New(telemetry.ForDriver(telemetry.Discard()))
	var settings bindings.Metadata
	settings.Properties = map[string]string{"rootPath": root}
	require.NoError(t, driver.Init(t.Context(), settings))
	call := func(operation bindings.OperationKind, name, data string) string {
		resp, err := driver.Invoke(t.Context(), &bindings.InvokeRequest{Operation: operation, Data: []byte(data), Metadata: map[string]string{"fileName": name}})
		switch {
		case err != nil:
			return err.Error()
		case resp == nil:
			return ""
		}
		return string(resp.Data)
	}
	call("create", "invoices/1.txt", "one hat")
	var names []string
	require.NoError(t, json.Unmarshal([]byte(call("list", "", "")), &names))
	require.Equal(t, []string{filepath.Join(root, "invoices", "1.txt")}, names)
	require.Equal(t, "one hat", call("get", names[0], ""))
	call("create", names[0], "two hats")
	require.Equal(t, "two hats", call("get", "invoices/1.txt", ""))
	require.Empty(t, call("delete", names[0], ""))
	require.NoFileExists(t, names[0])

	outside := filepath.Join(parent, "files.txt")
	require.NoError(t, os.WriteFile(outside, []byte("private"), 0o600))
	require.Contains(t, call("get", outside, ""), "file not found")
	require.Contains(t, call("get", root+"/../files.txt", ""), "file not found")

	if filepath.VolumeName(root) == "" {
		// An earlier release has stored a file with an absolute name below the root.
		require.NoError(t, os.MkdirAll(root+root, 0o700))
		require.NoError(t, os.WriteFile(root+root+"/old.txt", []byte("kept"), 0o600))
		require.Equal(t, "kept", call("get", root+"/old.txt", ""))
	}
}

func TestAnOverwriteNeverTruncatesTheEarlierContent(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("Windows cannot replace an open file")
	}
	root, err := filepath.EvalSymlinks(t.TempDir())
	require.NoError(t, err)
	driver := localstorage.New(telemetry.ForDriver(telemetry.Discard()))
	var settings bindings.Metadata
	settings.Properties = map[string]string{"rootPath": root}
	require.NoError(t, driver.Init(t.Context(), settings))
	path := filepath.Join(root, "invoice")
	require.NoError(t, os.WriteFile(path, []byte("one hat"), 0o600))
	require.NoError(t, os.Chmod(path, 0o640))
	earlier, err := os.Open(path)
	require.NoError(t, err)
	defer earlier.Close()

	created, err := driver.Invoke(t.Context(), &bindings.InvokeRequest{Operation: "create", Data: []byte(`"two hats"`), Metadata: map[string]string{"fileName": "invoice"}})
	require.NoError(t, err)
	require.JSONEq(t, `{"fileName":"invoice"}`, string(created.Data))
	content, err := io.ReadAll(earlier)
	require.NoError(t, err)
	require.Equal(t, "one hat", string(content))
	content, err = os.ReadFile(path)
	require.NoError(t, err)
	require.Equal(t, "two hats", string(content))
	info, err := os.Stat(path)
	require.NoError(t, err)
	require.EqualValues(t, 0o640, info.Mode().Perm())

	require.NoError(t, os.WriteFile(filepath.Join(root, ".dapr-draft-OF-A-CRASH"), nil, 0o600))
	listed, err := driver.Invoke(t.Context(), &bindings.InvokeRequest{Operation: "list"})
	require.NoError(t, err)
	require.JSONEq(t, `["`+path+`"]`, string(listed.Data))
}
