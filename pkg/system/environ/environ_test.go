package environ

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestNamesOfVariablesIgnoreCaseOnWindows(t *testing.T) {
	env := []string{"=C:=C:\\", "Path=p", "EMPTY="}
	for _, tt := range []struct {
		goos, name, want string
		ok               bool
	}{
		{"windows", "PATH", "p", true},
		{"linux", "PATH", "", false},
		{"linux", "Path", "p", true},
		{"windows", "empty", "", true},
		{"windows", "PATHEXT", "", false},
	} {
		got, ok := lookup(tt.goos, env, tt.name)
		require.Equal(t, tt.ok, ok, tt)
		require.Equal(t, tt.want, got, tt)
	}
}

func TestTheLastEntryWins(t *testing.T) {
	require.Equal(t, "c=d", Get([]string{"A=a", "A=c=d", "AB=b"}, "A"))
	for goos, want := range map[string]string{"linux": "a", "windows": "b"} {
		got, _ := lookup(goos, []string{"PATH=a", "Path=b"}, "PATH")
		require.Equal(t, want, got)
	}
}
