package starter

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// The tests have no NuGet packages. So the tests of the C# project run with a stand-in for xUnit, on the apps of the Go project.
func TestXunit(t *testing.T) {
	m := newMachine(t, "go")
	require.NoError(t, os.CopyFS(filepath.Join(m.dir, "my-shop/xunit"), os.DirFS("xunit")))
	m.sh(t, "dapr test init xunit my-shop/xunit")
	m.sh(t, "dapr new sharp --language csharp && cp sharp/Tests/CheckoutTests.cs my-shop/xunit")
	m.sh(t, "dotnet build my-shop/xunit --disable-build-servers --output my-shop/xunit/bin")

	const runner = "dotnet my-shop/xunit/bin/runner.dll"
	assert.Contains(t, m.sh(t, runner), "7 tests passed")
	assert.Contains(t, m.sh(t, "dapr test -f my-shop -- "+runner), "7 tests passed")
}

// Without the SDK, only the files of Dapr and the layout of the code can be checked.
func TestCSharpProject(t *testing.T) {
	m := newMachine(t, "csharp")
	assert.Contains(t, m.sh(t, "dapr lint my-shop"), "No mistakes")
	m.sh(t, "dotnet format whitespace my-shop --folder --verify-no-changes")
	assert.Contains(t, m.sh(t, "dotnet sln my-shop list"), "Tests/Tests.csproj")
}
