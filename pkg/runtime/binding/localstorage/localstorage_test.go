package localstorage_test

import (
	"encoding/json"
	"os"
	"path/filepath"
	"testing"

	"github.com/dapr/components-contrib/bindings"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/runtime/binding/localstorage"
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
